// Two views of the web UI: the table of all machines, and the page of one machine.

import type { VNode } from "preact";
import { selectUnits, showMachine, unitsOn, withoutIds } from "../api/client/conditions.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { machineStateReason } from "../api/contract/machine-problems.ts";
import { callMachine } from "../api/contract/problem.ts";
import { plural } from "../api/contract/words.ts";
import { machinesKnownAs } from "../cli/machines/names.ts";
import { GIB } from "../util/sizes.ts";
import type { ViewContext } from "./actions.ts";
import { machineActions } from "./actions.ts";
import { assessed, noticeSection } from "./notices.ts";
import { sortMachines } from "./overview.ts";
import { type Children, facts, h, latestEvents, machineLink, rowsOf, section, stateMark } from "./pieces.ts";
import { unitTable } from "./units.ts";
import { usageOf } from "./usage.ts";

export function machinesView(context: ViewContext): readonly VNode[] {
  const { cluster } = context.live;
  const columns = ["Machine", "State", "Units"];

  const row = (machine: MachineView): VNode =>
    h(
      "tr",
      { key: machine.id },
      h("th", { scope: "row" }, machineLink(machine), h("span", { class: "soft" }, addressOf(machine))),
      h("td", {}, stateMark(showMachine(machine))),
      h("td", { class: "number" }, machine.units),
      h("td", { class: "wide" }, usageOf(context, { machine: machine.id })),
      h("td", { class: "wide" }, reservation(machine)),
      h("td", { class: "wide" }, roleOf(machine)),
    );

  return [
    h("h1", { tabindex: -1 }, "Machines"),
    h(
      "table",
      { class: "machines" },
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          columns.map((column) => h("th", { scope: "col" }, column)),
          ["CPU and memory of services", "Reserved", "Member"].map((column) =>
            h("th", { scope: "col", class: "wide" }, column),
          ),
        ),
      ),
      h("tbody", {}, sortMachines(cluster.machines.values()).map(row)),
    ),
  ];
}

const addressOf = ({ address, name }: MachineView): string => (name ? address : "");
const roleOf = ({ role }: MachineView): string => role ?? "";

/** The share of the machine's memory that its units reserve, if known. */
function reservation({ capacity, reserved }: MachineView): Children {
  if (!capacity || reserved.memoryBytes === 0) return null;

  const share = Math.min(100, (100 * reserved.memoryBytes) / capacity.memoryBytes);
  return [
    `${(reserved.memoryBytes / GIB).toFixed(1)} of ${(capacity.memoryBytes / GIB).toFixed(1)} GiB `,
    h(
      "span",
      { class: "bar", "aria-hidden": "true" },
      h("span", { class: "well", style: { width: `${share}%` } }),
    ),
  ];
}

/** The machine that the address names, by its ID, name or IP address. */
export const addressedMachine = ({ live, address }: ViewContext): MachineView | undefined =>
  machinesKnownAs([...live.cluster.machines.values()], address.name)[0];

export function machineView(context: ViewContext): readonly VNode[] {
  const { live, redraw } = context;
  const machine = addressedMachine(context);
  if (!machine) {
    return [
      h("h1", { tabindex: -1 }, "Unknown machine"),
      h("p", {}, "This machine is not in the cluster. It may have been removed."),
    ];
  }

  const { notices, show } = assessed(context);
  const here = selectUnits(
    unitsOn([...live.cluster.units.values()], machine.id),
    { text: "", order: "state" },
    show,
  );
  const globals = here.filter(({ isGlobal }) => isGlobal);
  const { rows, more } = rowsOf(
    machine.id,
    here.filter(({ isGlobal }) => !isGlobal),
    redraw,
  );
  const usage = (unit: string): string => usageOf(context, { unit, machine: machine.id });
  const reason = machineStateReason(machine);
  const events = live.events.filter((event) => event.machine === machine.id);
  const { drain, metadata, capacity, fence } = machine;

  return [
    h("h1", { tabindex: -1, key: "title" }, callMachine(machine)),
    h(
      "p",
      { class: "lead", key: "state" },
      stateMark(showMachine(machine)),
      reason && ` · ${withoutIds(reason, live.cluster.machines)}`,
    ),
    noticeSection(
      context,
      notices.filter(
        (one) => one.machine === machine.id || here.some(({ name }) => one.units.includes(name)),
      ),
    ),
    machineActions(context, machine),
    facts({
      Address: machine.address,
      "Public address": machine.publicAddress,
      ID: h("span", { class: "name" }, machine.id),
      Member: machine.member && `${machine.member}${machine.role === "leader" ? " (leader)" : ""}`,
      Capacity:
        capacity &&
        `${plural(capacity.cpus, "CPU")}, ${(capacity.memoryBytes / GIB).toFixed(1)} GiB of memory`,
      "CPU and memory of services": usageOf(context, { machine: machine.id }),
      Reserved: reservation(machine),
      Metadata: Object.entries(metadata)
        .map(([key, value]) => `${key}=${value}`)
        .join(", "),
      "Fencing device": fence && (fence.run.kind === "agent" ? fence.run.name : fence.run.line),
      "Moving away": drain?.moving,
    }),
    section(
      plural(machine.units, "unit"),
      null,
      rows.length > 0 && unitTable(context, rows, { usage }),
      more,
    ),
    globals.length > 0 ? section("Global units", null, unitTable(context, globals, { usage })) : null,
    events.length > 0 ? section("Events", null, latestEvents(context, events)) : null,
  ].filter((one) => one !== null);
}
