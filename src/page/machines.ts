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
import {
  bar,
  type Children,
  facts,
  h,
  latestEvents,
  machineLink,
  rowsOf,
  section,
  soft,
  stateMark,
  table,
  title,
} from "./pieces.ts";
import { unitTable } from "./units.ts";
import { usageOf } from "./usage.ts";

export const machinesView = (context: ViewContext): readonly VNode[] => [
  title("Machines"),
  table(
    "machines",
    3,
    ["Machine", "State", "Units", "CPU and memory of services", "Reserved", "Member"],
    sortMachines(context.live.cluster.machines.values()).map((machine) => [
      [machineLink(machine), machine.name && soft(machine.address)],
      stateMark(showMachine(machine)),
      machine.units,
      usageOf(context, { machine: machine.id }),
      reservation(machine),
      machine.role,
    ]),
  ),
];

/** The share of the machine's memory that its units reserve, if known. */
function reservation({ capacity, reserved }: MachineView): Children {
  if (!capacity || reserved.memoryBytes === 0) return null;

  return [
    `${(reserved.memoryBytes / GIB).toFixed(1)} of ${(capacity.memoryBytes / GIB).toFixed(1)} GiB `,
    bar("well", reserved.memoryBytes / capacity.memoryBytes),
  ];
}

/** The machine that the address names, by its ID, name or IP address. */
export const addressedMachine = ({ live, address }: ViewContext): MachineView | undefined =>
  machinesKnownAs([...live.cluster.machines.values()], address.name)[0];

export function machineView(context: ViewContext): readonly (VNode | null)[] {
  const { live, redraw } = context;
  const machine = addressedMachine(context);
  if (!machine) {
    return [
      title("Unknown machine"),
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
    title(callMachine(machine)),
    h(
      "p",
      { class: "lead", key: "state" },
      stateMark(showMachine(machine)),
      reason && ` · ${withoutIds(reason, live.cluster.machines)}`,
    ),
    machineActions(context, machine),
    noticeSection(
      context,
      notices.filter(
        (one) => one.machine === machine.id || here.some(({ name }) => one.units.includes(name)),
      ),
    ),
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
  ];
}
