import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { Answer, Placement } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import { type DatasetFields, departureOf, locationOf, unsavedMs } from "./datasets.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The dataset of each service: where its newest data are. See datasets.ts. */
    readonly newestData: Map<string, NewestData>;
  }
}

declare module "../../../core/cluster/placement-history.ts" {
  interface HistoryEntry {
    /** It began with a snapshot that lacks the writes of so long before; absent: it did not. */
    readonly missingMs?: number;
  }
}

/** Where a unit's newest data are: on the machine of the last stay in which it ran with them. */
export interface NewestData extends DatasetFields {
  /** The number of that stay: see `placementNumberOf`. */
  readonly stay: number;
  readonly machine: string;
  /** The machine's address at that time. The machine may be removed since. */
  readonly address: string;
  /** The machine has recorded the stay beside the data. Data with an older record, or none, are older. */
  readonly isMarked: boolean;
  /** A later stay in which the unit runs with older data; null: none. */
  readonly staleStay: number | null;
  /** The machine on whose disk copies of them are kept; absent: none was chosen, or they go to a store. */
  readonly copy?: CopyPlace;
}

export interface CopyPlace {
  readonly machine: string;
  /**
   * Each choice has its own number, and what is copied after it has that number too. So what an earlier choice left on the
   * same machine is never taken for the latest copy.
   */
  readonly number: number;
  /** When it was chosen, in milliseconds since the epoch. */
  readonly since: number;
}

/**
 * Which data a unit found in a new stay. `kept`: the newest · `restored`: the latest snapshot · `stale`: older ones ·
 * `left`: none, because its state stayed on another machine. An event `data-stale` or `data-left` reports each start
 * without the newest data.
 */
export type DataOrigin = "kept" | "restored" | "stale" | "left";

interface NewestDataFound {
  readonly unit: string;
  readonly machine: string;
  readonly stay: number;
  readonly origin: DataOrigin;
  /** Whether the machine has recorded that stay beside the data. */
  readonly isMarked: boolean;
  /** Format 11: the directories that do not follow the unit to another machine, as people read them. */
  readonly left?: readonly string[];
}

export const newestDataCommands = {
  "newest-data": decision(noteData, { format: 4 }),
  "copy-place": decision(noteCopyPlace, { format: 6 }),
};

/** A unit with data runs in a new stay. */
function noteData(ctx: ApplyContext, command: NewestDataFound): Answer {
  const { unit, machine, stay, origin, isMarked, left } = command;
  const { newestData, machines, placements } = ctx.state;
  const placement = placements.get(unit);
  if (!ctx.state.units.has(unit) || placement?.machine !== machine || placementNumberOf(placement) !== stay)
    return refused("stale-decision", `the placement of ${unit} has changed`);
  const before = newestData.get(unit);
  const isKnown = before && before.stay >= stay && (before.isMarked || !isMarked);
  if (isKnown || (origin === "stale" && before?.staleStay === stay)) return done();
  const isStale = before !== undefined && origin === "stale";
  const address = machines.get(machine)?.address ?? "";
  // A copy on the machine of the data themselves would be lost with them.
  const copy = before?.copy && before.copy.machine !== machine ? { copy: before.copy } : {};
  const dataset = supports(ctx.state, "datasets") ? before : undefined;
  const fields = dataset && carryOver(dataset, command, placement.since);
  newestData.set(
    unit,
    isStale
      ? { ...before, ...fields, staleStay: stay }
      : { stay, machine, address, isMarked, staleStay: null, ...copy, ...fields },
  );
  ctx.changes.units.add(unit);
  if (origin === "restored") {
    const missingMs = dataset ? noteLoss(ctx, placement, dataset) : noteMissing(ctx, placement);
    ctx.tell({
      kind: "data-restored",
      unit,
      machine,
      missingMs,
      latest: dataset ? locationOf(dataset) : null,
    });
  }
  if (!before) return done();
  const start = { unit, machine, latest: locationOf(before) };
  if (isStale) ctx.tell({ kind: "data-stale", ...start });
  if (left ? before.machine !== machine : origin === "left")
    ctx.tell({ kind: "data-left", ...start, directories: left ?? null });
  return done();
}

/** Bounds the record while machines are unreachable. Directories beyond this number are left to the operator. */
const SUPERSEDED_MAX = 20;

/** The fields that a dataset keeps or gains when its service runs in a new placement, which began at `since`. */
function carryOver(before: NewestData, command: NewestDataFound, since: number): DatasetFields {
  const { paths, keys, acceptedIn, restoredAt, fallback, superseded = [], machine, stay } = before;
  const kept = { paths, keys, acceptedIn };
  // A service without a restore unit may be writing to a directory that was left behind.
  if (command.origin === "stale" || !command.isMarked) return { ...kept, superseded: [] };
  if (command.machine === machine) return { ...kept, superseded, restoredAt, fallback };
  if (command.origin !== "restored") return kept;
  const left = before.departure?.isSaved ? [{ machine, stay }] : [];
  return { ...kept, restoredAt: since, superseded: [...superseded, ...left].slice(-SUPERSEDED_MAX) };
}

/** Records in the placement history which writes a restored snapshot lacks, and returns their duration; null if it is unknown. */
function noteLoss({ state }: ApplyContext, { unit }: Placement, before: NewestData): number | null {
  const missingMs = unsavedMs(before, departureOf(state, unit, before));
  const stays = state.stays.get(unit) ?? [];
  const present = stays.at(-1);
  if (present && Number.isFinite(missingMs)) state.stays.set(unit, stays.with(-1, { ...present, missingMs }));
  return Number.isFinite(missingMs) ? missingMs : null;
}

/** From now on, only what is copied to this machine counts as a copy of the unit's newest data. */
function noteCopyPlace(ctx: ApplyContext, command: { unit: string; stay: number; machine: string }): Answer {
  const { unit, stay, machine } = command;
  const { newestData, machines, backups } = ctx.state;
  const newest = newestData.get(unit);
  if (newest?.stay !== stay || newest.machine === machine || !machines.has(machine))
    return refused(
      "stale-decision",
      `the latest data of ${unit} has moved, or machine ${machine} no longer exists`,
    );
  const { fallback: _, ...kept } = newest;
  newestData.set(unit, { ...kept, copy: { machine, number: ++ctx.state.generation, since: ctx.at } });
  const backup = backups.get(unit);
  if (backup) backups.set(unit, { ...backup, at: null, machine: null });
  ctx.changes.units.add(unit);
  ctx.tell({ kind: "copy-place", unit, machine, failed: null });
  return done();
}

/** A machine that is lost gets no copies: what it has grows old until it is back, or another machine is chosen. */
export function tellOfCopies({ state, tell }: ApplyContext, machine: string): void {
  for (const [unit, { copy }] of state.newestData)
    if (copy?.machine === machine) tell({ kind: "copy-away", unit, machine });
}

/** Before format 7: the snapshot lacks what was written since it began, until the unit was last seen running. */
function noteMissing({ state }: ApplyContext, { unit, since }: Placement): number | null {
  const savedAt = state.backups.get(unit)?.at ?? null;
  const stays = state.stays.get(unit) ?? [];
  const [before, present] = stays.slice(-2);
  const seenUntil = before?.left?.awayFrom ?? before?.left?.at;
  if (savedAt === null || savedAt > since || seenUntil === undefined || !present) return null;
  const missingMs = Math.max(0, seenUntil - savedAt);
  state.stays.set(unit, [...stays.slice(0, -1), { ...present, missingMs }]);
  return missingMs;
}
