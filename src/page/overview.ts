// The first page of the web UI, which answers whether the cluster is healthy. `overview` lays it out: the verdict, the
// problems, a timeline for each recent outage, a tile for each machine, and the latest events.
// ../api/client/assessment.ts derives them.

import type { VNode } from "preact";
import {
  conditions,
  isProjectSupport,
  type Shown,
  showMachine,
  unitsOn,
  usersUnits,
} from "../api/client/conditions.ts";
import { type AffectedUnit, type Outage, showOutage } from "../api/client/outages.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { compareNames, plural, spanWords } from "../api/contract/words.ts";
import type { ViewContext } from "./actions.ts";
import { formatAddress } from "./address.ts";
import { lossCards } from "./lost-writes.ts";
import { moveCard } from "./moves.ts";
import { assessed, noticeSection } from "./notices.ts";
import {
  bar,
  type Children,
  card,
  h,
  latestEvents,
  listOf,
  machineLink,
  mark,
  section,
  soft,
  state,
  stateMark,
  step,
  time,
  title,
  unitLink,
} from "./pieces.ts";
import { projectsSection } from "./projects.ts";
import { describeSilence, silenceSection } from "./silence.ts";

const UNITS_PER_CARD = 12;

/** The timeline of an outage. */
function outageCard(context: ViewContext, outage: Outage): VNode {
  const { live, nowMs } = context;
  const { machine, sinceMs, lostMs, backMs } = outage;
  const place = live.cluster.machines.get(machine) ?? { id: machine, address: "" };
  const shown = showOutage(live.cluster, outage, nowMs);

  return card(
    {
      class: `outage ${shown.condition === "trouble" ? "" : "over"} ${shown.condition}`,
      key: `${machine} ${sinceMs}`,
    },
    ["Outage of ", machineLink(place)],
    stateMark(shown),
    h(
      "ol",
      { class: "steps" },
      step(time(sinceMs, nowMs), `${callMachine(place)} became unreachable: ${outage.why}`),
      lostMs === undefined && backMs === undefined ? leaseCountdown(context, outage) : null,
      laterSteps(context, outage, callMachine(place)),
    ),
  );
}

/** The machine may return before or after its units have failed over. */
function laterSteps(context: ViewContext, outage: Outage, name: string): Children {
  const { nowMs } = context;
  const { lostMs, backMs, overMs = Infinity, proof = "proof not recorded" } = outage;
  const steps: [atMs: number, line: Children][] = [];
  if (backMs !== undefined) steps.push([backMs, step(time(backMs, nowMs), `${name} came back.`)]);
  if (lostMs !== undefined) steps.push([lostMs, step(time(lostMs, nowMs), `Safe to fail over: ${proof}.`)]);
  if ((lostMs ?? backMs) !== undefined) steps.push([overMs, arrivals(context, outage)]);

  return steps.sort(([a], [b]) => a - b).map(([, line]) => line);
}

/** Exclusive units cannot start elsewhere until the lease of the machine has expired. */
function leaseCountdown({ live, nowMs }: ViewContext, { machine, sinceMs }: Outage): Children {
  const deadlineMs = live.deadlines.get(machine);
  const bound = [...live.cluster.units.values()].filter(
    (unit: UnitView) => unit.machine?.id === machine && unit.isExclusive && unit.partOf === undefined,
  );

  if (deadlineMs === undefined) return null;

  const leftMs = Math.max(0, deadlineMs - nowMs);
  return step(
    time(deadlineMs, nowMs),
    `Waiting for its lease to expire before failing over ${bound.length === 0 ? "its units" : plural(bound.length, "exclusive unit")}: `,
    h("strong", {}, `${(leftMs / 1000).toFixed(1)} s left`),
    bar("changing", (nowMs - sinceMs) / Math.max(1, deadlineMs - sinceMs)),
  );
}

function arrivalState(
  { to, runsMs, stoppedMs, awaitsFailover }: AffectedUnit,
  { sinceMs, isLowerBound }: Outage,
): VNode {
  if (runsMs !== undefined)
    return state(
      "well",
      `after ${isLowerBound ? "at least " : ""}${spanWords(Math.max(0, runsMs - sinceMs))}`,
    );
  if (stoppedMs !== undefined) return state("resting", "stopped before it was ready");
  if (to !== undefined) return state("changing", "not ready yet");

  return state("trouble", awaitsFailover ? "waiting to fail over" : "no machine yet");
}

function arrivals({ live, nowMs }: ViewContext, outage: Outage): Children {
  const { units, overMs } = outage;
  if (units.length === 0) return null;

  const running = units.filter(({ runsMs }) => runsMs !== undefined).length;
  const left = units.length - UNITS_PER_CARD;

  const arrival = (affected: AffectedUnit): VNode => {
    const { unit, to } = affected;
    const place = live.cluster.machines.get(to ?? "");
    return h(
      "li",
      { key: unit },
      unitLink(unit),
      place ? [" → ", machineLink(place)] : null,
      " ",
      arrivalState(affected, outage),
    );
  };

  return step(
    overMs === undefined ? soft("now") : time(overMs, nowMs),
    `${running} of ${plural(units.length, "unit")} recovered.`,
    h("ul", { class: "arrivals" }, units.slice(0, UNITS_PER_CARD).map(arrival)),
    left > 0 && soft(`and ${plural(left, "other")}`),
  );
}

/** How many outages are shown in detail. */
const OUTAGES = 3;
const EVENTS = 8;

/** How many services a machine's tile names. */
const SERVICES = 6;

/** The headline of the overview. Screen readers announce it whenever it changes. */
export function verdictOf(context: ViewContext): Shown {
  const silence = describeSilence(context);
  return silence ? { condition: "trouble", words: silence } : assessed(context).verdict;
}

export function overview(context: ViewContext): readonly (VNode | null)[] {
  const { live } = context;
  const { summary, notices } = assessed(context);
  const { outages, moves } = live.isCurrent ? assessed(context) : { outages: [], moves: [] };
  const { condition, words } = verdictOf(context);

  return [
    h(
      "div",
      { class: `verdict ${condition}`, key: "verdict" },
      mark(condition),
      h("div", {}, title(words), live.isCurrent && h("p", {}, summary)),
    ),
    live.isCurrent ? noticeSection(context, notices) : silenceSection(context),
    ...lossCards(context, [...live.cluster.units.values()]),
    ...moves.slice(0, OUTAGES).map((move) => moveCard(context, move)),
    moves.length > OUTAGES ? h("p", {}, `${plural(moves.length - OUTAGES, "other move")} in progress`) : null,
    ...outages.slice(0, OUTAGES).map((outage) => outageCard(context, outage)),
    otherOutages(context, outages.slice(OUTAGES)),
    projectsSection(context),
    machinesSection(context),
    section(
      "Latest events",
      h("a", { href: formatAddress("events") }, "All events"),
      latestEvents(context, live.events, EVENTS),
    ),
  ];
}

/** Where a switch or a site is lost, there is an outage for each machine. */
function otherOutages({ live }: ViewContext, outages: readonly Outage[]): VNode | null {
  const links = outages.flatMap(({ machine }) => live.cluster.machines.get(machine) ?? []).map(machineLink);
  return links.length > 0 ? h("p", {}, "Other outages: ", listOf(links, Infinity)) : null;
}

function machinesSection(context: ViewContext): VNode {
  const { cluster } = context.live;
  const units = usersUnits(cluster.units.values());
  const machines = sortMachines(cluster.machines.values());
  return section(
    "Machines",
    h("a", { href: formatAddress("machines") }, "View as table"),
    h(
      "ul",
      { class: "fleet" },
      machines.map((machine) => tile(context, machine, unitsOn(units, machine.id))),
    ),
  );
}

export const sortMachines = (machines: Iterable<MachineView>): readonly MachineView[] =>
  [...machines].sort((a, b) => compareNames(callMachine(a), callMachine(b)));

/** A machine with its launched services. Those with problems come first, then the stateful ones. */
function tile(context: ViewContext, machine: MachineView, units: readonly UnitView[]): VNode {
  const shown = showMachine(machine);
  const launched = units
    .filter((unit) => unit.type === "service" && unit.desired === "launched" && !isProjectSupport(unit))
    .map((unit) => ({ ...unit, ...assessed(context).show(unit) }))
    .sort(
      (a, b) =>
        conditions.indexOf(a.condition) - conditions.indexOf(b.condition) ||
        Number(b.isExclusive) - Number(a.isExclusive) ||
        compareNames(a.name, b.name),
    );

  return h(
    "li",
    { key: machine.id },
    h(
      "a",
      { class: `tile ${shown.condition}`, href: formatAddress("machine", machine.id) },
      h("span", { class: "name" }, callMachine(machine)),
      shown.condition !== "well" && stateMark(shown),
      soft(plural(machine.units, "unit")),
      h(
        "span",
        { class: "services" },
        launched
          .slice(0, SERVICES)
          .map(({ name, condition, words }) =>
            h(
              "span",
              { key: name, title: name },
              mark(condition),
              " ",
              name.replace(/\.service$/, ""),
              h("span", { class: "unseen" }, ` ${words}`),
            ),
          ),
        launched.length > SERVICES && soft(`and ${launched.length - SERVICES} more`),
      ),
    ),
  );
}
