import type { WatchedCluster } from "../api/client/watched-cluster.ts";
import type { EventView, UnitView } from "../api/contract/contract.ts";
import { withoutId } from "./names.ts";

/** A unit that had to leave a lost machine. */
export interface Refugee {
  readonly unit: string;
  /** The machine it was given to; undefined: none yet. */
  readonly to?: string;
  /** When it ran there; undefined: not yet. */
  readonly runsMs?: number;
}

/** What came of a machine that was no longer heard. Times are in milliseconds since the epoch. */
export interface Outage {
  readonly machine: string;
  readonly sinceMs: number;
  readonly why: string;
  /** When its units were proven to have stopped. */
  readonly lostMs?: number;
  /** The proof, in words. */
  readonly proof?: string;
  readonly units: readonly Refugee[];
  /** When the machine was back. */
  readonly backMs?: number;
  /** When everything ran again; undefined: something does not yet. */
  readonly overMs?: number;
}

interface Draft {
  readonly machine: string;
  readonly sinceMs: number;
  readonly why: string;
  lostMs?: number;
  proof?: string;
  backMs?: number;
  /** Where each released unit was placed, and when. */
  readonly units: Map<string, Arrival>;
}

interface Arrival {
  to?: string;
  placedMs?: number;
  /** The unit was started again or moved since, so its present state says nothing about this outage. */
  isPast?: boolean;
}

const laterStarts = ["released", "restarted", "moving", "desired", "submitted", "destroyed"];
/** systemd restarts a unit without an event. A state that began this long after the placement is not its first start. */
const START_MS_MAX = 10 * 60_000;

/** The outages that the events tell of, newest first. */
export function outagesIn(cluster: WatchedCluster, events: readonly EventView[]): readonly Outage[] {
  const drafts: Draft[] = [];
  const open = new Map<string, Draft>();
  const homeless = new Map<string, Draft>();
  const arrivals = new Map<string, Arrival>();
  for (const event of events) {
    const { kind, at, machine = "", unit = "", text = event.message } = event;
    const draft = open.get(machine);
    const arrival = arrivals.get(unit);
    if (arrival && laterStarts.includes(kind)) arrival.isPast = true;
    if (kind === "suspect" && !draft) {
      for (const earlier of arrivals.values()) earlier.isPast ||= earlier.to === machine;
      const why = withoutId(text.replace(/^.*? is suspect: /, ""), machine);
      const begun: Draft = { machine, sinceMs: at, why, units: new Map() };
      drafts.push(begun);
      open.set(machine, begun);
    } else if (kind === "machine-up" && draft) {
      draft.backMs = at;
      open.delete(machine);
    } else if (kind === "released" && draft) {
      draft.lostMs ??= at;
      draft.proof ??= text.replace(/^.*?: /, "");
      // An instance of a replica set waits for its machine.
      if (cluster.units.get(unit)?.replication) continue;
      draft.units.set(unit, {});
      homeless.set(unit, draft);
    } else if (kind === "placed") {
      const placed = { to: machine, placedMs: at };
      if (homeless.get(unit)?.units.set(unit, placed)) arrivals.set(unit, placed);
      homeless.delete(unit);
    }
  }
  return drafts.map((draft) => finish(cluster, draft)).reverse();
}

function finish(cluster: WatchedCluster, { units, ...draft }: Draft): Outage {
  const refugees = [...units].map(([unit, { to, placedMs, isPast }]): Refugee => {
    if (to === undefined || placedMs === undefined) return { unit };
    const seen = cluster.units.get(unit)?.observed.find(({ machine }) => machine.id === to);
    // If the time of its first start is not known, the placement stands in for it.
    const sinceMs = seen?.since ? Date.parse(seen.since) : placedMs;
    const isFirstStart = !isPast && !unit.endsWith(".timer") && sinceMs - placedMs < START_MS_MAX;
    if (!isFirstStart || seen?.active === "unknown") return { unit, to, runsMs: placedMs };
    return { unit, to, ...(seen?.active === "active" ? { runsMs: sinceMs } : {}) };
  });
  const isWaiting = refugees.some(
    ({ unit, runsMs }) => runsMs === undefined && isToRun(cluster.units.get(unit)),
  );
  const isOver = !isWaiting && (draft.lostMs !== undefined || draft.backMs !== undefined);
  const ends = refugees.flatMap(({ runsMs }) => runsMs ?? []).filter((at) => at >= draft.sinceMs);
  const overMs = ends.length > 0 ? Math.max(...ends) : (draft.backMs ?? draft.lostMs);
  // A timer's job moves along, but nobody waits for it to start.
  const shown = refugees.filter(
    ({ unit, runsMs }) =>
      runsMs !== undefined || isToRun(cluster.units.get(unit)) || !cluster.units.get(unit)?.runsOnce,
  );
  return { ...draft, units: shown, ...(isOver && overMs !== undefined ? { overMs } : {}) };
}

const isToRun = (unit: UnitView | undefined): boolean => unit?.desired === "launched" && unit.rests === null;
