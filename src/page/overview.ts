// The first page of the web UI, which answers whether the cluster is healthy. `overview` lays it out: the verdict, the
// problems, a timeline for each recent outage, a tile for each machine, and the latest events. ../api/client/outages.ts
// derives the outages from the events.

import type { VNode } from "preact";
import {
  type Condition,
  conditionLabels,
  conditionOfMachine,
  conditionOfUnit,
  conditions,
  countConditions,
  isProjectSupport,
  machineWord,
  membersWords,
  type Notice,
  noticesIn,
  unitsOn,
  usersUnits,
} from "../api/client/conditions.ts";
import { type AffectedUnit, type Outage, outagesIn } from "../api/client/outages.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { compareNames, plural, spanWords } from "../api/contract/words.ts";
import type { ViewContext } from "./actions.ts";
import { formatAddress } from "./address.ts";
import { lossCard, lossesIn } from "./lost-writes.ts";
import { moveCard, movesIn } from "./moves.ts";
import {
  type Children,
  h,
  latestEvents,
  machineLink,
  mark,
  section,
  state,
  time,
  unitLink,
} from "./pieces.ts";
import { projectsSection } from "./projects.ts";
import type { Live } from "./requests.ts";
import { describeSilence, silenceSection } from "./silence.ts";

const UNITS_PER_CARD = 12;

/** The timeline of an outage. */
function outageCard(context: ViewContext, outage: Outage): VNode {
  const { live, nowMs } = context;
  const { machine, sinceMs, overMs, lostMs, backMs } = outage;
  const place = live.cluster.machines.get(machine) ?? { id: machine, address: "" };
  const isOver = overMs !== undefined;
  const took = spanWords((overMs ?? nowMs) - sinceMs);

  const losses = lossesIn(live.cluster.units).filter(
    (loss) => loss.machine.id === machine && Date.parse(loss.at) >= sinceMs,
  );

  const verdict = losses.some(({ changes }) => changes) ? "with lost writes" : "perhaps with lost writes";
  const end =
    losses.length > 0
      ? state("resting", `ended after ${took}, ${verdict}`)
      : state("well", `resolved after ${took}`);

  return h(
    "section",
    { class: `outage ${isOver ? "over" : ""}`, key: `outage ${machine} ${sinceMs}` },
    h(
      "div",
      { class: "head" },
      h("h2", {}, "Outage of ", machineLink(place)),
      isOver ? end : state("trouble", `ongoing for ${took}`),
    ),
    h(
      "ol",
      { class: "steps" },
      step(sinceMs, nowMs, [callMachine(place), " became unreachable: ", outage.why]),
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
  if (backMs !== undefined) steps.push([backMs, step(backMs, nowMs, [name, " is reachable again."])]);

  if (lostMs !== undefined) {
    steps.push([lostMs, step(lostMs, nowMs, [`Safe to fail over: ${proof}.`])]);
    steps.push([overMs, arrivals(context, outage)]);
  }

  return steps.sort(([a], [b]) => a - b).map(([, line]) => line);
}

const step = (atMs: number, nowMs: number, words: readonly Children[]): VNode =>
  h("li", {}, time(atMs, nowMs), h("div", {}, words));

/** Exclusive units cannot start elsewhere until the lease of the machine has expired. */
function leaseCountdown({ live, nowMs }: ViewContext, { machine, sinceMs }: Outage): Children {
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

function arrivalState({ to, runsMs, stoppedMs, awaitsFailover }: AffectedUnit, sinceMs: number): VNode {
  if (runsMs !== undefined) return state("well", `after ${spanWords(Math.max(0, runsMs - sinceMs))}`);
  if (stoppedMs !== undefined) return state("resting", "stopped before it was ready");
  if (to !== undefined) return state("changing", "not ready yet");

  return state("trouble", awaitsFailover ? "waiting to fail over" : "no machine yet");
}

function arrivals({ live, nowMs }: ViewContext, { units, sinceMs, overMs }: Outage): Children {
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
      arrivalState(affected, sinceMs),
    );
  };

  const words = `${running} of ${plural(units.length, "unit")} recovered.`;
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

/** How long an outage is shown after its end. */
const OUTAGE_MS = 30 * 60_000;

/** How many outages are shown in detail. */
const OUTAGES = 3;
const EVENTS = 8;
const UNITS_PER_NOTICE = 3;

/** How many services a machine's tile names. */
const SERVICES = 6;

/** Cached, because finding the problems of thousands of units is expensive. */
let cached:
  | { readonly live: Live; readonly version: number; readonly notices: readonly Notice[] }
  | undefined;

function noticesOf({ live }: ViewContext): readonly Notice[] {
  const { version, cluster, events } = live;
  if (cached?.live !== live || cached.version !== version) {
    cached = { live, version, notices: noticesIn(cluster, events) };
  }

  return cached.notices;
}

const isOngoing = ({ overMs }: Outage): boolean => overMs === undefined;

/** The outages that the overview shows, ongoing ones first. A planned reboot is none, unless a unit is down for it. */
function outagesOf({ live: { cluster, events }, nowMs }: ViewContext): readonly Outage[] {
  return outagesIn(cluster, events, nowMs)
    .filter((outage) => isRecent(outage, nowMs))
    .filter(({ machine, units }) => units.length > 0 || !cluster.machines.get(machine)?.isRebooting)
    .sort((a, b) => Number(isOngoing(b)) - Number(isOngoing(a)));
}

/** The headline of the overview. Screen readers announce it whenever it changes. */
export function verdictOf(context: ViewContext): { readonly condition: Condition; readonly words: string } {
  const silence = describeSilence(context);
  if (silence) return { condition: "trouble", words: silence };

  const { cluster } = context.live;
  if (movesIn(cluster.units)[0]?.isOutage) return { condition: "trouble", words: "Outage during a move" };
  if (outagesOf(context).some(isOngoing)) return { condition: "trouble", words: "Outage in progress" };

  const count = noticesOf(context).length + lossesIn(cluster.units).length;
  if (count === 0) return { condition: "well", words: "Cluster is healthy" };

  return {
    condition: "trouble",
    words: `${plural(count, "problem needs", "problems need")} attention`,
  };
}

export function overview(context: ViewContext): readonly (VNode | null)[] {
  const { live, nowMs } = context;
  const { cluster, events } = live;
  const notices = live.isCurrent ? noticesOf(context) : [];
  const outages = live.isCurrent ? outagesOf(context) : [];
  const moves = live.isCurrent ? movesIn(cluster.units) : [];
  const { condition, words } = verdictOf(context);

  return [
    h(
      "div",
      { class: `verdict ${condition}`, key: "verdict" },
      mark(condition),
      h("div", {}, h("h1", { tabindex: -1 }, words), live.isCurrent && h("p", {}, summary(context))),
    ),
    live.isCurrent ? null : silenceSection(context),
    ...(notices.length === 0
      ? []
      : [
          section(
            "Needs attention",
            null,
            h(
              "ul",
              { class: "troubles" },
              notices.map((one) => noticeLine(context, one)),
            ),
          ),
        ]),
    ...lossesIn(cluster.units).map((loss) => lossCard(context, loss)),
    ...moves.slice(0, OUTAGES).map((move) => moveCard(context, move)),
    moves.length > OUTAGES
      ? h("p", { key: "other moves" }, `${plural(moves.length - OUTAGES, "other move")} in progress`)
      : null,
    ...outages.slice(0, OUTAGES).map((outage) => outageCard(context, outage)),
    otherOutages(context, outages.slice(OUTAGES)),
    projectsSection(context),
    machinesSection(context),
    section(
      "Latest events",
      h("a", { href: formatAddress("events") }, "All events"),
      latestEvents(events, EVENTS, nowMs),
    ),
  ];
}

/** Where a switch or a site is lost, there is an outage for each machine. */
function otherOutages({ live }: ViewContext, outages: readonly Outage[]): VNode | null {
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

function summary({ live: { cluster } }: ViewContext): Children {
  const { machines } = cluster;
  const units = usersUnits(cluster.units.values());
  const running = countConditions(units).get("well") ?? 0;

  return [
    `${plural(machines.size, "machine")}, ${plural(units.length, "unit")} (${running.toLocaleString("en")} running), `,
    membersWords(cluster),
  ];
}

function unitNames(units: readonly string[]): Children {
  const left = units.length - UNITS_PER_NOTICE;
  const names = units.slice(0, UNITS_PER_NOTICE).flatMap((name, at) => [at > 0 ? ", " : "", unitLink(name)]);
  return [names, left > 0 ? ` and ${plural(left, "other")}` : null];
}

function noticeLine({ nowMs }: ViewContext, { units, machine, affected, what, why, sinceMs }: Notice): VNode {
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
function machinesSection({ live: { cluster } }: ViewContext): VNode {
  const units = usersUnits(cluster.units.values());
  const machines = sortMachines(cluster.machines.values());
  return section(
    "Machines",
    h("a", { href: formatAddress("machines") }, "View as table"),
    h(
      "ul",
      { class: "fleet" },
      machines.map((machine) => tile(machine, unitsOn(units, machine.id))),
    ),
  );
}

export const sortMachines = (machines: Iterable<MachineView>): readonly MachineView[] =>
  [...machines].sort((a, b) => compareNames(callMachine(a), callMachine(b)));

function tile(machine: MachineView, units: readonly UnitView[]): VNode {
  const counts = countConditions(units);
  const condition = conditionOfMachine(machine);
  const parts = conditions.filter((one) => counts.has(one));
  const words = parts.map((one) => `${counts.get(one)} ${conditionLabels[one].toLowerCase()}`).join(", ");

  return h(
    "li",
    { key: machine.id },
    h(
      "a",
      { class: `tile ${condition}`, href: formatAddress("machine", machine.id), title: words },
      h("span", { class: "name" }, callMachine(machine)),
      condition === "well"
        ? h("span", { class: "soft", "aria-hidden": "true" }, units.length)
        : state(condition, machineWord(machine)),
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
function services(units: readonly UnitView[]): VNode {
  const launched = units
    .filter(({ type, desired }) => type === "service" && desired === "launched")
    .filter((unit) => !isProjectSupport(unit))
    .map((unit) => ({ unit, condition: conditionOfUnit(unit) }))
    .sort(
      (a, b) =>
        conditions.indexOf(a.condition) - conditions.indexOf(b.condition) ||
        Number(b.unit.isExclusive) - Number(a.unit.isExclusive) ||
        compareNames(a.unit.name, b.unit.name),
    );

  return h(
    "span",
    { class: "services" },
    launched
      .slice(0, SERVICES)
      .map(({ unit: { name }, condition }) =>
        h("span", { key: name, title: name }, mark(condition), " ", name.replace(/\.service$/, "")),
      ),
    launched.length > SERVICES
      ? h("span", { class: "soft" }, `and ${launched.length - SERVICES} more`)
      : null,
  );
}
