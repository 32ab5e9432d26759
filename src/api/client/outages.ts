// The cluster records single events, such as a suspicion or a placement, but people think in outages. This file
// reconstructs from the events when each machine failed, which units had to leave it, and when each ran again. The web
// UI and `flotillactl top` show the result.

import type { EventView } from "../contract/member.ts";
import type { UnitView } from "../contract/unit.ts";
import { servingStatusOn } from "../contract/unit-status.ts";
import { plural, spanWords } from "../contract/words.ts";
import { isProjectSupport, type Shown, withoutIds } from "./conditions.ts";
import type { WatchedCluster } from "./watched-cluster.ts";

/** A unit that had to leave a lost machine. */
export interface AffectedUnit {
  readonly unit: string;
  /** Its new machine; undefined if it has none yet. */
  readonly to?: string;
  /** When it became ready there; undefined: not yet. */
  readonly runsMs?: number;
  /** When a user stopped it, if it had not become ready by then. */
  readonly stoppedMs?: number;
  /** It is still placed on the lost machine, for example until its failover delay ends. */
  readonly awaitsFailover?: true;
}

/** The history of a machine that became unreachable. Times are in milliseconds since the epoch. */
export interface Outage {
  readonly machine: string;
  readonly sinceMs: number;
  readonly why: string;
  /** When its units were proven to have stopped. */
  readonly lostMs?: number;
  /** The proof, in words. */
  readonly proof?: string;
  readonly units: readonly AffectedUnit[];
  /** When the machine was back. */
  readonly backMs?: number;
  /** When all services were ready again; undefined: one is not yet. */
  readonly overMs?: number;
  /** It may have begun earlier, or ended later, than is known. */
  readonly isLowerBound?: true;
}

interface Draft {
  readonly machine: string;
  sinceMs: number;
  isLowerBound?: true;
  readonly why: string;
  lostMs?: number;
  proof?: string;
  backMs?: number;
  /** When the machine was declared lost, even if it had no units. */
  goneMs?: number;
  /** Its storage format has an event for the recovery of each service. */
  readonly recordsRecovery: boolean;
  /** Where each released unit was placed, and when. */
  readonly units: Map<string, Arrival>;
}

interface Arrival {
  readonly outage: Draft;
  to?: string;
  placedMs?: number;
  stoppedMs?: number;
  /** A `recovered` event is due. */
  readonly awaitsRecovery?: boolean | undefined;
  isUnhealthy?: boolean;
  /** When it became ready. Some stored events say so only if it was unhealthy at first. */
  healthyMs?: number;
  /** The unit was started again or moved since, so its present state says nothing about this outage. */
  isPast?: boolean;
}

const laterStarts = ["released", "restarted", "moving", "desired", "submitted", "destroyed"];

/** systemd restarts a unit without an event. A state that began this long after the placement is not its first start. */
const START_MS_MAX = 10 * 60_000;

/** A move this soon after the placement continues the failover. */
const ONWARD_MS_MAX = 60_000;

/** Reconstructs the outages from the events, newest first. */
export function outagesIn(
  cluster: WatchedCluster,
  events: readonly EventView[],
  nowMs: number,
): readonly Outage[] {
  const drafts: Draft[] = [];
  const open = new Map<string, Draft>();

  /** The outage from which each machine has last come back. */
  const returned = new Map<string, Draft | undefined>();

  /** The latest failover of each unit. */
  const arrivals = new Map<string, Arrival>();

  /** The last release or fence of each unit, which says why it was down if its machine was never suspect. */
  const interruptions = new Map<string, EventView>();

  const note = (unit: string, arrival: Arrival): void => {
    arrival.outage.units.set(unit, arrival);
    arrivals.set(unit, arrival);
  };

  for (const event of events) {
    const { kind, at, since, machine = "", unit = "", text = event.message } = event;

    // The units of a rebooted machine are released just after its return.
    const isAfterReboot = event.proof === "new-boot";
    const draft = isAfterReboot ? returned.get(machine) : open.get(machine);
    if (kind === "machine-up") returned.set(machine, draft);

    if (kind === "released" || (kind === "restarted" && since !== undefined)) interruptions.set(unit, event);

    if (kind === "recovered" && since !== undefined) {
      const passed = drafts.filter(({ sinceMs, units }) => sinceMs >= since && units.has(unit));
      const own = passed.length > 0 ? undefined : outageInPlace(drafts, interruptions.get(unit), since, at);
      if (own && failsOver(cluster.units.get(unit))) note(unit, { outage: own, placedMs: at });
      noteRecovery(own ? [own] : passed, event);
    }

    const arrival = arrivals.get(unit);
    if (arrival?.to !== undefined && followStart(arrival, event)) {
      note(unit, {
        outage: arrival.outage,
        awaitsRecovery: arrival.awaitsRecovery && arrival.healthyMs === undefined,
      });
    }

    if ((kind === "suspect" || kind === "draining") && !draft) {
      for (const earlier of arrivals.values()) earlier.isPast ||= earlier.to === machine;

      const begun: Draft = {
        machine,
        sinceMs: since ?? at,
        why: kind === "draining" ? "it was shut down" : (event.reason ?? text),
        recordsRecovery: since !== undefined,
        units: new Map(),
      };

      drafts.push(begun);
      open.set(machine, begun);
    } else if (kind === "machine-up" && draft) {
      draft.backMs = at;
      open.delete(machine);
    } else if ((kind === "lost" || kind === "removed") && draft) {
      draft.goneMs ??= at;
    } else if (kind === "released" && draft) {
      draft.lostMs ??= at;
      draft.proof ??= event.proven ?? text;

      if (failsOver(cluster.units.get(unit))) {
        note(unit, { outage: draft, awaitsRecovery: draft.recordsRecovery && unit.endsWith(".service") });
      }
    } else if (kind === "placed" && arrival && arrival.to === undefined) {
      note(unit, { ...arrival, to: machine, placedMs: at });
    }
  }

  return drafts.map((draft) => finish(cluster, draft, nowMs)).reverse();
}

/** A service may pass through several machines, and their outages, before it is ready. */
function noteRecovery(
  outages: readonly Draft[],
  { unit = "", machine = "", at, since = at, isLowerBound }: EventView,
): void {
  for (const arrival of outages.flatMap(({ units }) => units.get(unit) ?? [])) {
    arrival.to = machine;
    arrival.healthyMs = at;
  }

  const [first] = outages;
  if (first)
    Object.assign(first, { sinceMs: Math.min(first.sinceMs, since) }, isLowerBound && { isLowerBound });
}

/**
 * Finds or adds the outage of a service that has not failed over, because its machine returned in time, or because all
 * members were down as well.
 */
function outageInPlace(
  drafts: Draft[],
  interruption: EventView | undefined,
  sinceMs: number,
  atMs: number,
): Draft | undefined {
  const { kind, proof, machine = "", at = atMs } = interruption ?? {};
  if (at < sinceMs || (kind !== "restarted" && proof !== "new-boot")) return undefined;

  const known = drafts.findLast((draft) => draft.machine === machine && (draft.backMs ?? atMs) >= sinceMs);
  if (known) return known;

  const why = kind === "restarted" ? "no leader renewed its lease" : "it rebooted";
  const added: Draft = { machine, sinceMs, why, backMs: at, recordsRecovery: true, units: new Map() };
  drafts.push(added);
  return added;
}

/** Notes what an event says about a unit's start after its failover. Returns true if the failover goes on to another machine. */
function followStart(arrival: Arrival, { kind, at, isFailover, isStop }: EventView): boolean {
  const { placedMs = at, isUnhealthy, healthyMs, isPast } = arrival;
  if (kind === "recovered") arrival.healthyMs ??= at;

  // A unit that is ready still follows another of its group that cannot start.
  if (isFailover) return true;

  if (isStop && healthyMs === undefined && arrival.awaitsRecovery) arrival.stoppedMs ??= at;
  if (isPast || healthyMs !== undefined) return false;
  if (kind === "moving" && (isUnhealthy || at - placedMs < ONWARD_MS_MAX)) return true;

  if (kind === "unhealthy") arrival[at - placedMs < START_MS_MAX ? "isUnhealthy" : "isPast"] = true;
  else if (kind === "healthy" && isUnhealthy) arrival.healthyMs = at;
  else if (kind === "restarted" && isUnhealthy) Object.assign(arrival, { placedMs: at, isUnhealthy: false });
  else if (laterStarts.includes(kind)) arrival.isPast = true;

  return false;
}

/** An instance of a replica set waits for its machine; its primary unit stands for the set. Other derived units follow their service. */
const failsOver = (unit: UnitView | undefined): boolean =>
  !unit?.replication &&
  !isProjectSupport(unit) &&
  (unit?.partOf === undefined || unit.name.startsWith("flotilla-primary@"));

/** When the unit became ready after its failover; undefined: it is not ready. */
function readyMsOf(view: UnitView | undefined, arrival: Arrival, nowMs: number): number | undefined {
  const { to, placedMs, healthyMs, isUnhealthy, isPast } = arrival;
  if (placedMs === undefined || healthyMs !== undefined) return healthyMs;
  if (view?.downSince && Date.parse(view.downSince) <= placedMs) return undefined;

  const seen = view?.observed.find(({ machine }) => machine.id === to);

  // If the time of its first start is not known, the placement stands in for it.
  const sinceMs = seen?.since ? Date.parse(seen.since) : placedMs;
  if (isPast || view?.type === "timer" || (!isUnhealthy && sinceMs - placedMs >= START_MS_MAX)) {
    return placedMs;
  }

  if (!view) return undefined;

  const { state, code } = servingStatusOn(view, seen);

  // Every new leader has to reach the machine and check the unit again, which must not reopen an old outage.
  const isRechecked =
    ["unreachable", "first-check", "not-healthy-yet"].includes(code) && nowMs - sinceMs >= START_MS_MAX;
  return state === "ready" || (isRechecked && !isUnhealthy) ? sinceMs : undefined;
}

function finish(
  cluster: WatchedCluster,
  { units, goneMs, recordsRecovery: _, ...draft }: Draft,
  nowMs: number,
): Outage {
  const moved = [...units].map(([unit, arrival]): AffectedUnit => {
    const { to, stoppedMs } = arrival;
    if (to !== undefined && stoppedMs !== undefined) return { unit, to, stoppedMs };

    const runsMs = readyMsOf(cluster.units.get(unit), arrival, nowMs);
    return { unit, ...(to === undefined ? {} : { to }), ...(runsMs === undefined ? {} : { runsMs }) };
  });

  const awaitsFailover = (unit: UnitView): boolean =>
    unit.machine?.id === draft.machine && !units.has(unit.name) && isToRun(unit) && failsOver(unit);

  const isAway = draft.backMs === undefined && cluster.machines.get(draft.machine)?.status !== "ready";
  const waiting = isAway ? [...cluster.units.values()].filter(awaitsFailover) : [];
  const affected = [
    ...moved,
    ...waiting.map(({ name }): AffectedUnit => ({ unit: name, awaitsFailover: true })),
  ];

  const isWaiting = affected.some(
    ({ unit, runsMs, stoppedMs }) => (runsMs ?? stoppedMs) === undefined && isToRun(cluster.units.get(unit)),
  );

  const isOver = !isWaiting && (draft.lostMs ?? draft.backMs ?? goneMs) !== undefined;
  const ends = affected
    .flatMap(({ runsMs, stoppedMs }) => runsMs ?? stoppedMs ?? [])
    .filter((at) => at >= draft.sinceMs);

  const overMs = ends.length > 0 ? Math.max(...ends) : (draft.backMs ?? draft.lostMs ?? goneMs);

  // A timer's job moves along, but nobody waits for it to start.
  const shown = affected
    .filter(
      ({ unit, runsMs }) =>
        runsMs !== undefined || isToRun(cluster.units.get(unit)) || !cluster.units.get(unit)?.runsOnce,
    )
    .map((one) => ({ ...one, unit: cluster.units.get(one.unit)?.partOf ?? one.unit }));

  // Without its `recovered` event, only the start of a service is known, and not when it was ready.
  const isEstimated = moved.some(({ unit, runsMs }) => {
    const { awaitsRecovery, healthyMs } = units.get(unit) ?? {};
    return runsMs !== undefined && awaitsRecovery && healthyMs === undefined;
  });

  return {
    ...draft,
    why: withoutIds(draft.why, cluster.machines),
    ...(draft.proof && { proof: withoutIds(draft.proof, cluster.machines) }),
    ...(isEstimated && { isLowerBound: true }),
    units: shown,
    ...(isOver && overMs !== undefined ? { overMs } : {}),
  };
}

const isToRun = (unit: UnitView | undefined): boolean =>
  unit?.desired === "launched" && unit.rests !== "done";

/** How long an outage is shown after its end. */
const SHOWN_MS = 30 * 60_000;

/** A machine that was removed is no longer expected back. */
const isMachineAway = ({ machines }: WatchedCluster, { machine, backMs }: Outage): boolean =>
  backMs === undefined && machines.has(machine);

/** The outages worth showing: first those whose services are down, then those whose machines are, then the recent ones. */
export function recentOutages(
  cluster: WatchedCluster,
  events: readonly EventView[],
  nowMs: number,
): readonly Outage[] {
  const rank = (outage: Outage): number =>
    outage.overMs === undefined ? 0 : isMachineAway(cluster, outage) ? 1 : 2;

  const isShown = (outage: Outage): boolean => {
    const { machine, units, overMs = 0, backMs = 0, lostMs } = outage;

    // A planned reboot is no outage, unless a unit is down for it.
    if (units.length === 0 && cluster.machines.get(machine)?.isRebooting) return false;
    if (rank(outage) < 2) return true;

    return (lostMs !== undefined || units.length > 0) && nowMs - Math.max(overMs, backMs) < SHOWN_MS;
  };

  return outagesIn(cluster, events, nowMs)
    .filter(isShown)
    .sort((a, b) => rank(a) - rank(b));
}

/** An outage is resolved only if its machine and all of its services are back, with their data. */
export function showOutage(cluster: WatchedCluster, outage: Outage, nowMs: number): Shown {
  const { machine, sinceMs, overMs, backMs, units, isLowerBound } = outage;
  const span = (untilMs: number): string =>
    `${isLowerBound ? "at least " : ""}${spanWords(Math.max(0, untilMs - sinceMs))}`;
  if (overMs === undefined) return { condition: "trouble", words: `ongoing for ${span(nowMs)}` };

  const losses = [...cluster.units.values()]
    .flatMap(({ lostWrites = [] }) => lostWrites)
    .filter((loss) => loss.machine.id === machine)
    .filter(({ at }) => Date.parse(at) >= sinceMs && Date.parse(at) <= Math.max(overMs, backMs ?? Infinity));

  const unrecovered = units.filter(({ runsMs }) => runsMs === undefined).length;
  const flaws = [
    unrecovered > 0 && `${plural(unrecovered, "unit")} not recovered`,
    losses.length > 0 && `${losses.some(({ changes }) => changes) ? "" : "perhaps "}with lost writes`,
  ].filter(Boolean);

  const services = units.length > 0 && unrecovered === 0 && `services back after ${span(overMs)}`;
  if (isMachineAway(cluster, outage)) {
    return {
      condition: "changing",
      words: ["machine still down", services, ...flaws].filter(Boolean).join(", "),
    };
  }

  const endMs = Math.max(overMs, backMs ?? 0);
  const end = `${flaws.length > 0 ? "ended" : "resolved"} after ${span(endMs)}`;
  const isDownAgain = ["suspect", "lost"].includes(cluster.machines.get(machine)?.status ?? "");
  return {
    condition: flaws.length > 0 || isDownAgain ? "resting" : "well",
    words: [end, endMs > overMs && services, ...flaws, isDownAgain && "but the machine is down again"]
      .filter(Boolean)
      .join(", "),
  };
}
