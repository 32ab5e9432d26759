import type { MachineView } from "../api/contract/machine.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { formatAddress } from "./address.ts";
import { h, type Inner, type Shape } from "./draw.ts";
import type { Live } from "./live.ts";
import { callMachine, compareNames, membersWords, plural } from "./names.ts";
import { outageCard } from "./outage-card.ts";
import { type Outage, outagesIn } from "./outages.ts";
import { latestEvents, machineLink, mark, section, state, time, unitLink } from "./pieces.ts";
import type { Scene } from "./scene.ts";
import {
  type Condition,
  conditionLabels,
  conditionOfMachine,
  conditionOfUnit,
  conditions,
  countConditions,
  machineWord,
} from "./standing.ts";
import { type Notice, noticesIn } from "./troubles.ts";
import { usersUnits } from "./unit-list.ts";

/** An outage is shown for so long after its end, in milliseconds. */
const OUTAGE_MS = 30 * 60_000;
/** How many outages are told step by step. */
const OUTAGES = 3;
const EVENTS = 8;
/** How many units a trouble names. */
const UNITS = 3;
/** How many services a machine's tile names. */
const SERVICES = 6;

/** Looking at thousands of units is done once for all that is new. */
let looked:
  | { readonly live: Live; readonly version: number; readonly troubles: readonly Notice[] }
  | undefined;

function troublesOf({ live }: Scene): readonly Notice[] {
  const { version, cluster, events } = live;
  if (looked?.live !== live || looked.version !== version)
    looked = { live, version, troubles: noticesIn(cluster, events) };
  return looked.troubles;
}

/** What is said first, and to screen readers whenever it changes. */
export function verdictOf(scene: Scene): { readonly standing: Condition; readonly words: string } {
  const { cluster } = scene.live;
  const troubles = troublesOf(scene);
  const [first] = troubles;
  if (!first) return { standing: "well", words: "Cluster is healthy" };
  const isLost = [...cluster.machines.values()].some(
    ({ status, isRebooting }) => status === "suspect" && !isRebooting,
  );
  if (isLost) return { standing: "trouble", words: "Outage in progress" };
  return {
    standing: "trouble",
    words: `${plural(troubles.length, "problem needs", "problems need")} attention`,
  };
}

export function overview(scene: Scene): readonly (Shape | null)[] {
  const { live, nowMs } = scene;
  const { cluster, events } = live;
  const troubles = troublesOf(scene);
  const outages = outagesIn(cluster, events, nowMs).filter((outage) => isRecent(outage, nowMs));
  const { standing, words } = verdictOf(scene);
  return [
    h(
      "div",
      { class: `verdict ${standing}`, key: "verdict" },
      mark(standing),
      h("div", {}, h("h1", { tabindex: -1 }, words), h("p", {}, summary(scene))),
    ),
    ...outages.slice(0, OUTAGES).map((outage) => outageCard(scene, outage)),
    otherOutages(scene, outages.slice(OUTAGES)),
    ...(troubles.length === 0
      ? []
      : [
          section(
            "Needs attention",
            null,
            h(
              "ul",
              { class: "troubles" },
              troubles.map((one) => troubleLine(scene, one)),
            ),
          ),
        ]),
    fleet(scene),
    section(
      "Latest events",
      h("a", { href: formatAddress("events") }, "All events"),
      latestEvents(events, EVENTS, nowMs),
    ),
  ];
}

/** Where a switch or a site is lost, there is an outage for each machine. */
function otherOutages({ live }: Scene, outages: readonly Outage[]): Shape | null {
  if (outages.length === 0) return null;
  const machines = outages.flatMap(({ machine }) => live.cluster.machines.get(machine) ?? []);
  const links = sortMachines(machines).flatMap((machine, at) => [at > 0 ? ", " : "", machineLink(machine)]);
  return h(
    "p",
    { key: "other outages" },
    `${plural(outages.length, "other machine")} also had an outage: `,
    links,
  );
}

const isRecent = ({ overMs, backMs, lostMs }: Outage, nowMs: number): boolean =>
  overMs === undefined || (lostMs !== undefined && nowMs - Math.max(overMs, backMs ?? 0) < OUTAGE_MS);

function summary({ live: { cluster } }: Scene): Inner {
  const { machines } = cluster;
  const units = usersUnits(cluster.units.values());
  const running = countConditions(units).get("well") ?? 0;
  return [
    `${plural(machines.size, "machine")}, ${plural(units.length, "unit")} (${running.toLocaleString("en")} running), `,
    membersWords(cluster),
  ];
}

function unitNames(units: readonly string[]): Inner {
  const left = units.length - UNITS;
  const names = units.slice(0, UNITS).flatMap((name, at) => [at > 0 ? ", " : "", unitLink(name)]);
  return [names, left > 0 ? ` and ${plural(left, "other")}` : null];
}

function troubleLine({ nowMs }: Scene, { units, machine, affected, what, why, sinceMs }: Notice): Shape {
  return h(
    "li",
    { key: `${what} ${why} ${machine}` },
    mark("trouble"),
    h(
      "div",
      {},
      h(
        "p",
        {},
        unitNames(units),
        " ",
        what,
        sinceMs === undefined ? null : [" since ", time(sinceMs, nowMs)],
      ),
      why ? h("p", { class: "soft" }, why) : null,
      affected ? h("p", { class: "soft" }, "Affects ", unitNames(affected)) : null,
    ),
  );
}

/** Every machine with its units, as a bar of their conditions. */
function fleet({ live: { cluster } }: Scene): Shape {
  const byMachine = new Map<string, UnitView[]>();
  for (const unit of usersUnits(cluster.units.values()))
    if (unit.machine) byMachine.set(unit.machine.id, [...(byMachine.get(unit.machine.id) ?? []), unit]);
  const machines = sortMachines(cluster.machines.values());
  return section(
    "Machines",
    h("a", { href: formatAddress("machines") }, "View as table"),
    h(
      "ul",
      { class: "fleet" },
      machines.map((machine) => tile(machine, byMachine.get(machine.id) ?? [])),
    ),
  );
}

export const sortMachines = (machines: Iterable<MachineView>): readonly MachineView[] =>
  [...machines].sort((a, b) => compareNames(callMachine(a), callMachine(b)));

function tile(machine: MachineView, units: readonly UnitView[]): Shape {
  const counts = countConditions(units);
  const standing = conditionOfMachine(machine);
  const parts = conditions.filter((one) => counts.has(one));
  const words = parts.map((one) => `${counts.get(one)} ${conditionLabels[one].toLowerCase()}`).join(", ");
  return h(
    "li",
    { key: machine.id },
    h(
      "a",
      { class: `tile ${standing}`, href: formatAddress("machine", machine.id), title: words },
      h("span", { class: "name" }, callMachine(machine)),
      standing === "well"
        ? h("span", { class: "soft", "aria-hidden": "true" }, units.length)
        : state(standing, machineWord(machine)),
      h(
        "span",
        { class: "bar", "aria-hidden": "true" },
        parts.map((one) =>
          h("span", {
            key: one,
            class: one,
            style: { width: `${(100 * (counts.get(one) ?? 0)) / units.length}%` },
          }),
        ),
      ),
      services(units),
      h("span", { class: "unseen" }, words === "" ? "" : `: ${words}`),
    ),
  );
}

/** The launched services of a machine. Those with problems come first, then the stateful ones. */
function services(units: readonly UnitView[]): Shape {
  const launched = units
    .filter(({ type, desired }) => type === "service" && desired === "launched")
    .map((unit) => ({ unit, standing: conditionOfUnit(unit) }))
    .sort(
      (a, b) =>
        conditions.indexOf(a.standing) - conditions.indexOf(b.standing) ||
        Number(b.unit.isExclusive) - Number(a.unit.isExclusive) ||
        compareNames(a.unit.name, b.unit.name),
    );
  return h(
    "span",
    { class: "services" },
    launched
      .slice(0, SERVICES)
      .map(({ unit: { name }, standing }) =>
        h("span", { key: name, title: name }, mark(standing), " ", name.replace(/\.service$/, "")),
      ),
    launched.length > SERVICES
      ? h("span", { class: "soft" }, `and ${launched.length - SERVICES} more`)
      : null,
  );
}
