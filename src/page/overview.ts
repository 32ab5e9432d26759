import type { MachineView } from "../api/contract/machine.ts";
import type { UnitView } from "../api/contract/unit.ts";
import type { Scene } from "./actions.ts";
import { formatAddress } from "./address.ts";
import { callMachine, compareNames, membersWords, plural, spanWords } from "./names.ts";
import { type Outage, outagesIn, type Refugee } from "./outages.ts";
import {
  h,
  type Inner,
  latestEvents,
  machineLink,
  mark,
  type Shape,
  section,
  state,
  time,
  unitLink,
} from "./pieces.ts";
import type { Live } from "./requests.ts";
import {
  type Condition,
  conditionLabels,
  conditionOfMachine,
  conditionOfUnit,
  conditions,
  countConditions,
  machineWord,
  type Notice,
  noticesIn,
  usersUnits,
} from "./status.ts";

/** How many units an outage names; the rest is counted. */
const UNITS_PER_CARD = 12;

/** The course of an outage, step by step, as it happens. */
export function outageCard(scene: Scene, outage: Outage): Shape {
  const { live, nowMs } = scene;
  const { machine, sinceMs, overMs, lostMs, backMs } = outage;
  const place = live.cluster.machines.get(machine) ?? { id: machine, address: "" };
  const isOver = overMs !== undefined;
  const took = spanWords((overMs ?? nowMs) - sinceMs);
  return h(
    "section",
    { class: `outage ${isOver ? "over" : ""}`, key: `outage ${machine} ${sinceMs}` },
    h(
      "div",
      { class: "head" },
      h("h2", {}, "Outage of ", machineLink(place)),
      isOver ? state("well", `resolved after ${took}`) : state("trouble", `ongoing for ${took}`),
    ),
    h(
      "ol",
      { class: "steps" },
      step(sinceMs, nowMs, [callMachine(place), " became unreachable: ", outage.why]),
      lostMs === undefined && backMs === undefined ? waiting(scene, outage) : null,
      lostMs === undefined
        ? null
        : step(lostMs, nowMs, [`Safe to fail over: ${outage.proof ?? "proof not recorded"}.`]),
      lostMs === undefined ? null : arrivals(scene, outage),
      backMs === undefined ? null : step(backMs, nowMs, [callMachine(place), " is reachable again."]),
    ),
  );
}

const step = (atMs: number, nowMs: number, words: readonly Inner[]): Shape =>
  h("li", {}, time(atMs, nowMs), h("div", {}, words));

/** Until its lease has ended, units that may run only once start nowhere else. */
function waiting({ live, nowMs }: Scene, { machine, sinceMs }: Outage): Inner {
  const deadlineMs = live.deadlines.get(machine);
  const bound = [...live.cluster.units.values()].filter(
    (unit: UnitView) => unit.machine?.id === machine && unit.isExclusive && unit.partOf === undefined,
  );
  if (deadlineMs === undefined) return null;
  const leftMs = Math.max(0, deadlineMs - nowMs);
  const share = Math.min(100, (100 * (nowMs - sinceMs)) / Math.max(1, deadlineMs - sinceMs));
  return h(
    "li",
    { class: "now" },
    time(deadlineMs, nowMs),
    h(
      "div",
      {},
      `Waiting for its lease to expire before failing over ${bound.length === 0 ? "its units" : plural(bound.length, "exclusive unit")}: `,
      h("strong", {}, `${(leftMs / 1000).toFixed(1)} s left`),
      h(
        "span",
        { class: "bar", "aria-hidden": "true" },
        h("span", { class: "changing", style: { width: `${share}%` } }),
      ),
    ),
  );
}

function arrivals({ live, nowMs }: Scene, { units, sinceMs, overMs }: Outage): Inner {
  if (units.length === 0) return null;
  const running = units.filter(({ runsMs }) => runsMs !== undefined).length;
  const left = units.length - UNITS_PER_CARD;
  const arrival = ({ unit, to, runsMs, isHeld }: Refugee): Shape => {
    const place = live.cluster.machines.get(to ?? "");
    return h(
      "li",
      { key: unit },
      unitLink(unit),
      place ? [" → ", machineLink(place)] : null,
      " ",
      runsMs !== undefined
        ? state("well", `after ${spanWords(Math.max(0, runsMs - sinceMs))}`)
        : to === undefined
          ? state("trouble", isHeld ? "waiting to fail over" : "no machine yet")
          : state("changing", "not ready yet"),
    );
  };
  const words = `${running} of ${plural(units.length, "unit")} failed over.`;
  return h(
    "li",
    {},
    overMs === undefined ? h("span", { class: "soft" }, "now") : time(overMs, nowMs),
    h(
      "div",
      {},
      words,
      h("ul", { class: "arrivals" }, units.slice(0, UNITS_PER_CARD).map(arrival)),
      left > 0 ? h("p", { class: "soft" }, `and ${plural(left, "other")}`) : null,
    ),
  );
}

/** An outage is shown for so long after its end, in milliseconds. */
const OUTAGE_MS = 30 * 60_000;
/** How many outages are told step by step. */
const OUTAGES = 3;
const EVENTS = 8;
/** How many units a trouble names. */
const UNITS_PER_NOTICE = 3;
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
  const left = units.length - UNITS_PER_NOTICE;
  const names = units.slice(0, UNITS_PER_NOTICE).flatMap((name, at) => [at > 0 ? ", " : "", unitLink(name)]);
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
