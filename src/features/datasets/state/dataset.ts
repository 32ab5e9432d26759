// A dataset is the data of one service. The cluster records which machine has their newest version, which standby has a
// replica, and how the service left them, because a failover must know what it would lose. This file has that record
// and the commands that change it. ../decisions/ has the rules that read it.
//
// The record is the service's entry in `newestData`, which outlives the service.

import { type ApplyContext, decision, done, refused, request } from "../../../core/cluster/command.ts";
import { leaseDelayMs } from "../../../core/cluster/leases.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import { fencedAt } from "../../../core/cluster/returns.ts";
import {
  type Answer,
  type ClusterState,
  longestTermMs,
  type Placement,
} from "../../../core/cluster/state.ts";
import { hooksOf } from "../../../core/feature.ts";
import { supports } from "../../../core/format.ts";
import type { Proof } from "../../../core/lease/proof.ts";
import type { KeyPair } from "../../../core/machine/ssh/keys.ts";
import type { BackupSucceeded } from "./backups.ts";
import { forgetReplicaSet } from "./replica-set.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The dataset of each service: where its newest data are. */
    readonly newestData: Map<string, NewestData>;
  }
}

declare module "../../../core/cluster/placement-history.ts" {
  interface HistoryEntry {
    /** If the placement began with a snapshot: the period of writes that the snapshot lacks. */
    readonly missingMs?: number;
  }
}

/** The record of a dataset. The newest data are on the machine of the last placement in which the service ran with them. */
export interface NewestData extends DatasetFields {
  /** The number of that placement: see `placementNumberOf`. `stay` is the stored name of a placement number throughout. */
  readonly stay: number;
  readonly machine: string;
  /** The machine's address at that time. The machine may have been removed since. */
  readonly address: string;
  /** The machine has recorded that number beside the data. Data with a lower number, or none, are outdated. */
  readonly isMarked: boolean;
  /** The number of a later placement in which the service runs with outdated data, or null. */
  readonly staleStay: number | null;
  /** The standby; absent if none has been chosen, or if the service has only a repository. */
  readonly copy?: Standby;
}

export interface Standby {
  readonly machine: string;
  /**
   * Each choice of a standby has its own number, which its snapshots carry. A replica from an earlier choice of the same machine
   * is therefore never taken for the current one.
   */
  readonly number: number;
  /** When it was chosen, by the leader's clock. */
  readonly since: number;
  /** The last check of its replica, and the boot of the standby in which it began. */
  readonly check?: { readonly bootId: string; readonly at: number; readonly damage: string | null };
  /** Its replica was found to have gone back to this time. */
  readonly endsAt?: number;
}

/**
 * The data that a service found in a new placement. `kept`: the newest · `restored`: the latest snapshot · `stale`: older ones ·
 * `left`: none, because its state stayed on another machine. An event `data-stale` or `data-left` reports each start
 * without the newest data.
 */
export type DataOrigin = "kept" | "restored" | "stale" | "left";

interface NewestDataFound {
  readonly unit: string;
  readonly machine: string;
  readonly stay: number;
  readonly origin: DataOrigin;
  /** Whether the machine has recorded the placement number beside the data. */
  readonly isMarked: boolean;
  /** The directories that do not follow the unit to another machine, in the form shown to users. */
  readonly left?: readonly string[];
}

export const newestDataCommands = {
  "newest-data": decision(noteData),
  "copy-place": decision(noteStandby),
};

/** Records that a service with data runs in a new placement. */
function noteData(ctx: ApplyContext, command: NewestDataFound): Answer {
  const { unit, machine, stay, origin, isMarked, left } = command;
  const { newestData, machines, placements } = ctx.state;
  const placement = placements.get(unit);
  if (!ctx.state.units.has(unit) || placement?.machine !== machine || placementNumberOf(placement) !== stay) {
    return refused("stale-decision", `the placement of ${unit} has changed`);
  }

  const before = newestData.get(unit);
  const isKnown = before && before.stay >= stay && (before.isMarked || !isMarked);
  if (isKnown || (origin === "stale" && before?.staleStay === stay)) return done();

  const isStale = before !== undefined && origin === "stale";
  const address = machines.get(machine)?.address ?? "";

  // A replica on the same machine as the data would be lost with them.
  const copy = before?.copy && before.copy.machine !== machine ? { copy: before.copy } : {};
  const dataset = inForce(ctx.state, "datasets") ? before : undefined;
  const fields = dataset && {
    ...carryOver(ctx.state, dataset, command, placement.since),
    ...withLostWrites(ctx, dataset, command),
  };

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
      ...(inForce(ctx.state, "compared-writes") && { isEstimate: true }),
    });
  }

  if (!before) return done();

  const start = { unit, machine, latest: locationOf(before) };
  if (isStale) ctx.tell({ kind: "data-stale", ...start });

  if (left ? before.machine !== machine : origin === "left") {
    ctx.tell({ kind: "data-left", ...start, directories: left ?? null });
  }

  return done();
}

/** Bounds the record while machines are unreachable. Directories beyond this number are left to the operator. */
const SUPERSEDED_MAX = 20;

/** The fields that a dataset keeps or gains when its service runs in a new placement, which began at `since`. */
function carryOver(
  state: ClusterState,
  before: NewestData,
  command: NewestDataFound,
  since: number,
): DatasetFields {
  const {
    paths,
    keys,
    acceptedIn,
    shortenedAt,
    restoredAt,
    fallback,
    superseded = [],
    machine,
    stay,
  } = before;

  const kept = { paths, keys, acceptedIn, ...(shortenedAt !== undefined && { shortenedAt }) };

  // A service without a restore unit may be writing to a directory that was left behind.
  if (command.origin === "stale" || !command.isMarked) return { ...kept, superseded: [] };
  if (command.machine === machine) return { ...kept, superseded, restoredAt, fallback };
  if (command.origin !== "restored") return kept;

  const left = before.departure?.isSaved ? [{ machine, stay, ...lastOwnBackup(state, command.unit) }] : [];
  return { ...kept, restoredAt: since, superseded: [...superseded, ...left].slice(-SUPERSEDED_MAX) };
}

/** Keeps the earlier losses, and adds the writes that a restore has left on the previous machine. */
function withLostWrites(
  { state, at }: ApplyContext,
  before: NewestData,
  found: NewestDataFound,
): DatasetFields {
  const { lostWrites, machine, stay, paths, isMarked, copy } = before;
  const ms = recordedLossMs(state, before, departureOf(state, found.unit, before));
  const isLoss = found.origin === "restored" && found.machine !== machine && ms > 0;
  if (!inForce(state, "lost-writes") || !isLoss || !paths || !isMarked) {
    return lostWrites ? { lostWrites } : {};
  }

  const { directory } = paths;
  const lost = { machine, stay, at, directory, path: directory, missingMs: Number.isFinite(ms) ? ms : null };
  const source = copy && inForce(state, "compared-writes") ? { standby: copy.machine } : {};
  const evidence = before.departure?.evidence;

  return {
    lostWrites: [
      ...(lostWrites ?? []),
      { ...lost, ...source, ...lastOwnBackup(state, found.unit), ...(evidence && { evidence }) },
    ].slice(-SUPERSEDED_MAX),
  };
}

/** Records in the placement history which writes a restored snapshot lacks, and returns their duration; null if it is unknown. */
function noteLoss({ state }: ApplyContext, { unit, machine }: Placement, before: NewestData): number | null {
  const unseenMs = before.unseen && before.unseen.machine !== machine ? before.unseen.ms : 0;
  const missingMs = recordedLossMs(state, before, departureOf(state, unit, before)) + unseenMs;
  const history = state.stays.get(unit) ?? [];
  const present = history.at(-1);

  if (present && Number.isFinite(missingMs)) {
    state.stays.set(unit, history.with(-1, { ...present, missingMs }));
  }

  return Number.isFinite(missingMs) ? missingMs : null;
}

/** Makes `machine` the standby. Earlier replicas no longer count, and neither do failures to replicate to them. */
function noteStandby(ctx: ApplyContext, command: { unit: string; stay: number; machine: string }): Answer {
  const { unit, stay, machine } = command;
  const { newestData, machines, backups } = ctx.state;
  const newest = newestData.get(unit);
  if (newest?.stay !== stay || newest.machine === machine || !machines.has(machine)) {
    return refused(
      "stale-decision",
      `the latest data of ${unit} has moved, or machine ${machine} no longer exists`,
    );
  }

  const { fallback: _, ...kept } = newest;
  newestData.set(unit, { ...kept, copy: { machine, number: ++ctx.state.generation, since: ctx.at } });

  const backup = backups.get(unit);
  if (backup) {
    const { failingSince: _earlier, isUndated: _undated, ...withoutFailure } = backup;
    const carried = inForce(ctx.state, "failures-per-standby") ? withoutFailure : backup;
    backups.set(unit, { ...carried, at: null, machine: null });
  }

  ctx.changes.units.add(unit);
  ctx.tell({ kind: "copy-place", unit, machine, failed: null });
  return done();
}

/**
 * Records an event for each dataset whose standby is the lost `machine`. Replication is interrupted until the machine returns or
 * another is chosen.
 */
export function reportLostStandby({ state, tell }: ApplyContext, machine: string): void {
  for (const [unit, { copy }] of state.newestData) {
    if (copy?.machine === machine) tell({ kind: "copy-away", unit, machine });
  }
}

/** For stored logs without datasets: the snapshot lacks the writes between its start and the last time the service was seen running. */
function noteMissing({ state }: ApplyContext, { unit, since }: Placement): number | null {
  const savedAt = state.backups.get(unit)?.at ?? null;
  const history = state.stays.get(unit) ?? [];
  const [before, present] = history.slice(-2);
  const seenUntil = before?.left?.awayFrom ?? before?.left?.at;
  if (savedAt === null || savedAt > since || seenUntil === undefined || !present) return null;

  const missingMs = Math.max(0, seenUntil - savedAt);
  state.stays.set(unit, [...history.slice(0, -1), { ...present, missingMs }]);
  return missingMs;
}

/** All are optional, because a stored record may lack any of them. Dates are as in leader-clock.ts. */
interface DatasetFields {
  readonly paths?: DatasetPaths | undefined;
  /** When the current placement began, if it began with a snapshot. Earlier writes are in that snapshot. */
  readonly restoredAt?: number | undefined;
  /** Meaningless while the service is placed on the dataset's machine. */
  readonly departure?: Departure | undefined;
  /** A later placement on another machine, which failed before a leader had seen whether the service ran there. */
  readonly unseen?: UnseenStart | undefined;
  /** The cluster's generation when a loss was accepted. The consent does not cover data of later placements. */
  readonly acceptedIn?: number | undefined;
  /** Directories that lossless moves left behind, and that may be deleted. */
  readonly superseded?: readonly Superseded[] | undefined;
  /** The directories with writes that a failover may have lost, oldest first. */
  readonly lostWrites?: readonly LostWrites[] | undefined;
  /** When an event last reported that a pool had shortened the history. */
  readonly shortenedAt?: number;
  /** Present from the replacement of a standby until the next successful replication. */
  readonly fallback?: Fallback | undefined;
  /** Secret: no view, event or message shows them. */
  readonly keys?: ReplicationKeys | undefined;
}

export interface UnseenStart {
  readonly machine: string;
  readonly stay: number;
  /** How long the service may have written there. */
  readonly ms: number;
}

interface ReplicationKeys {
  /** The placement for which `current` was issued, with the time and the cluster's generation. */
  readonly stay: number;
  readonly since: number;
  readonly version: number;
  readonly current: KeyPair;
  /** Authorized in advance and given to no machine yet, so that a rotation does not interrupt replication. */
  readonly next: KeyPair;
  /** The public key that `current` replaced. */
  readonly former: string | undefined;
}

/** Recorded so that the data can be found after the units are destroyed. */
export interface DatasetPaths {
  readonly directory: string;
  /** The restic repository on standbys. */
  readonly repository?: string;
  /** The directories of Data=, if they are subdirectories of `directory` that are mounted at these paths. */
  readonly mounts?: readonly string[];
}

/** How the service left the machine that has its newest data. */
interface Departure {
  /** The service may have written until this time. */
  readonly at: number;
  /** When the last successful backup began; null if none is known. */
  readonly savedAt: number | null;
  /** The machine failed or shut down. */
  readonly isFailover: boolean;
  /** A backup ran after the service had stopped, so the latest snapshot has every write. */
  readonly isSaved?: true;
  /** An event has reported that the service waits for its data. */
  readonly isReported?: true;
  /** The machine has had its time to return from a common outage, or a device has powered it off. */
  readonly isWaitOver?: true;
  readonly evidence?: Evidence;
}

/** What shows whether a comparison can have missed writes. */
interface Evidence {
  /** The boot in which the service ran. */
  readonly bootId: string;
  /** When the last backup but one began. If no file is newer, the last one found the data unchanged. */
  readonly previousBackupAt: number | null;
}

export interface Superseded {
  readonly machine: string;
  readonly stay: number;
  /** See `lastOwnBackup`. */
  readonly savedAt?: number;
}

export interface LostWrites extends Pick<Superseded, "savedAt"> {
  /** The placement that made the writes. */
  readonly machine: string;
  readonly stay: number;
  /** When the service started without them. */
  readonly at: number;
  /** The period that they cover at most; null if it is unknown. */
  readonly missingMs: number | null;
  /** The data directory of that placement, and where it is now. */
  readonly directory: string;
  readonly path: string;
  /** The ID of the restored snapshot, or null if it cannot be determined; and the standby that had it. */
  readonly snapshot?: string | null;
  readonly standby?: string;
  /** How the directory differs from that snapshot, or why the two could not be compared. */
  readonly changes?: Changes;
  readonly problem?: string;
  /** The machine has gone back in time, so the directory lacks those writes, and is older than the snapshot. */
  readonly isOlder?: true;
  readonly evidence?: Evidence;
}

export interface Changes {
  /** How many were changed, added or deleted. */
  readonly files: number;
  /** By the clock of the directory's machine. */
  readonly lastWriteAt: number;
  /** The machine may have crashed, so its directory may lack unsynced writes too. */
  readonly isPartial?: true;
}

/** The last usable replica. The fault may be on the sending side, and then no new standby ever gets a replica. */
interface Fallback {
  readonly copy: Standby;
  readonly savedAt: number | null;
  /** The standbys to which replication has failed. */
  readonly tried: readonly string[];
}

export const datasetCommands = {
  "accept-data-loss": request(acceptDataLoss),
  "forget-dataset": request(forgetDataset),
  "import-dataset": request(importDataset),
  "dataset-paths": decision(notePaths),
  "replication-keys": decision(setKeys),
  "data-rewound": decision(noteRewound),
  "data-waiting": decision(noteWaiting),
  "data-wait-over": decision(endWait),
  "data-cleaned": decision(noteCleaned),
  "lost-writes-located": decision(noteLocated),
  "replace-standby": decision(replaceStandby, { format: ({ isHandover }) => isHandover && 19 }),
};

export const isLossAccepted = ({ acceptedIn, stay }: NewestData): boolean => (acceptedIn ?? -1) >= stay;

/** The replica that a failover would use until a new standby has one. */
export function usableFallbackOf({ newestData }: ClusterState, unit: string): Fallback | undefined {
  const fallback = newestData.get(unit)?.fallback;
  return fallback?.savedAt == null ? undefined : fallback;
}

/** How the service left the dataset's machine. If the record lacks `departure`, this is derived from its placement history. */
export function departureOf(state: ClusterState, unit: string, dataset: NewestData): Departure {
  if (dataset.departure) return dataset.departure;

  const left = state.stays.get(unit)?.findLast(({ machine }) => machine === dataset.machine)?.left;
  if (!left) return { at: 0, savedAt: null, isFailover: false };
  return { at: left.at, savedAt: state.backups.get(unit)?.at ?? null, isFailover: left.proof !== "stopped" };
}

/** When the machine that the service has left began its last backup, by its own clock. Its disk must remember that backup. */
export function lastOwnBackup(state: ClusterState, unit: string): { savedAt?: number } {
  const { machine, departure, copy } = state.newestData.get(unit) ?? {};
  const savedAt = departure?.savedAt;
  const backup = state.backups.get(unit);
  const isOwn = backup?.machine === machine && savedAt !== copy?.endsAt;
  return savedAt && isOwn && inForce(state, "restored-disks") ? { savedAt: backup?.ownAt ?? savedAt } : {};
}

/** The least loss that timestamps can show. Clocks differ between machines, so they never prove that a snapshot is complete. */
const UNSAVED_MS_MIN = 100;

/** A smaller difference of dates may come from the delays of messages. */
export const STEP_MS_MIN = 2_000;

/** Whether a date is after one that it cannot have followed, which shows a wrong clock. */
export const isAfter = (at: number, limit: number): boolean => at > limit + STEP_MS_MIN;

/** How many milliseconds of writes the latest snapshot lacks; infinite if that is unknown. */
export function unsavedMs(dataset: DatasetFields, until: Omit<Departure, "isFailover">): number {
  const { restoredAt = -Infinity } = dataset;
  if (until.isSaved) return 0;
  if (until.savedAt === null || isAfter(until.savedAt, until.at)) return Number.POSITIVE_INFINITY;

  const safeAt = isAfter(restoredAt, until.at) ? until.savedAt : Math.max(until.savedAt, restoredAt);
  return Math.max(UNSAVED_MS_MIN, until.at - safeAt);
}

/** `unsavedMs` for the state. Without "measured-ages", a stored log replays with the least loss for a date in the future. */
export function recordedLossMs(state: ClusterState, dataset: DatasetFields, until: Departure): number {
  const { at, savedAt, isSaved } = until;
  const isFuture = !isSaved && savedAt !== null && Math.max(savedAt, dataset.restoredAt ?? 0) > at;
  return isFuture && !inForce(state, "measured-ages") ? UNSAVED_MS_MIN : unsavedMs(dataset, until);
}

export type DataLocation = Pick<NewestData, "paths" | "machine" | "address">;

/** The part of a dataset that an event may hold. The rest includes private keys. */
export const locationOf = ({ paths, machine, address }: NewestData): DataLocation => ({
  ...(paths && { paths }),
  machine,
  address,
});

export function updateDataset(
  ctx: ApplyContext,
  unit: string,
  next: (dataset: NewestData) => Partial<NewestData>,
): Answer {
  const dataset = ctx.state.newestData.get(unit);
  if (!dataset || !inForce(ctx.state, "datasets")) return notFound(unit);

  ctx.state.newestData.set(unit, { ...dataset, ...next(dataset) });
  ctx.changes.units.add(unit);
  return done();
}

const notFound = (unit: string): Answer => refused("dataset-not-found", `no such dataset: ${unit}`);

/**
 * The latest time at which the service may have run on a machine that fell silent at `silentAt`. A machine that is only cut off
 * serves its clients until its lease or hold, the delay and the grace period have passed.
 */
export function servedUntil(state: ClusterState, placement: Placement, silentAt: number): number {
  const { hold, granted = null, leaseInForce = state.lease } = state.machines.get(placement.machine) ?? {};
  const [termMs, graceMs] = inForce(state, "loss-during-lease")
    ? [longestTermMs({ leaseInForce, granted }), leaseInForce.graceMs]
    : [0, 0];
  return Math.max(silentAt + termMs, hold?.until ?? 0) + leaseDelayMs(state, placement) + graceMs;
}

/** The generation up to which the latest snapshot has every write of a service that was stopped; -1 if none is known. */
export function savedThroughOf({ backups, newestData }: ClusterState, record: string): number {
  const { at = null, through = -1 } = backups.get(record) ?? {};
  const { copy, fallback } = newestData.get(record) ?? {};
  return at === null || at === copy?.endsAt || fallback ? -1 : through;
}

export function noteDeparture(ctx: ApplyContext, placement: Placement, proof: Proof): void {
  const { unit, machine, bootId } = placement;
  const { newestData, machines, backups } = ctx.state;
  const dataset = newestData.get(unit);
  if (!dataset) return;

  const { status, suspected } = machines.get(machine) ?? {};
  const isStopped = proof.kind === "stopped";
  const silentAt = !isStopped && suspected?.bootId === bootId ? suspected.at : ctx.at;
  const latestAt = Math.max(silentAt, Math.min(servedUntil(ctx.state, placement, silentAt), ctx.at));
  const stoppedAt = fencedAt(ctx.state, placement);

  // A backup after the fence shows that a clock was wrong.
  const endedAt = stoppedAt < (backups.get(unit)?.at ?? 0) ? latestAt : Math.min(latestAt, stoppedAt);

  if (dataset.machine !== machine) {
    // Before an orderly stop, the leader asks the machine whether the service has run.
    if (!isStopped) noteUnseenStart(ctx, placement, dataset, endedAt);
    return;
  }

  // The dates of the machine may be from before a step of the clock.
  const { forwardMs = 0 } = backups.get(unit) ?? {};
  const at = inForce(ctx.state, "measured-ages") ? Math.min(endedAt + forwardMs, ctx.at) : endedAt;
  const evidence = { bootId, previousBackupAt: backups.get(unit)?.previousAt ?? null };
  const isWaitOver = proof.kind === "fence-device" && inForce(ctx.state, "return-order");

  updateDataset(ctx, unit, ({ fallback }) => {
    const savedAt = fallback ? fallback.savedAt : (backups.get(unit)?.at ?? null);
    const departure = {
      at,
      savedAt,
      isFailover: !isStopped || status !== "up",
      ...(savedThroughOf(ctx.state, unit) >= placement.generation && { isSaved: true as const }),
      ...(isWaitOver && { isWaitOver }),
      ...(inForce(ctx.state, "partial-comparisons") && { evidence }),
    };

    return {
      departure,
      ...(fallback && { copy: fallback.copy }),
      ...(dataset.unseen && { unseen: undefined }),
    };
  });
}

/** The service may have started just as its machine was cut off, and then accepted writes until `endedAt`. */
function noteUnseenStart(
  ctx: ApplyContext,
  placement: Placement,
  dataset: NewestData,
  endedAt: number,
): void {
  const { unit, machine, since } = placement;
  const stay = placementNumberOf(placement);
  const mayHaveRun = ctx.state.units.get(unit)?.desired === "launched" && dataset.staleStay !== stay;
  if (!mayHaveRun || !supports(ctx.state, "unseen-starts")) return;

  const earlierMs = dataset.unseen?.machine === machine ? dataset.unseen.ms : 0;
  const ms = earlierMs + Math.max(UNSAVED_MS_MIN, endedAt - since);
  updateDataset(ctx, unit, () => ({ unseen: { machine, stay, ms } }));
}

/** The writes of an unseen start, unless a person has given them up. An earlier consent does not cover them. */
export function unseenStartOf(
  { newestData, placements }: ClusterState,
  unit: string,
): UnseenStart | undefined {
  const { unseen, acceptedIn = -1 } = newestData.get(unit) ?? {};
  return unseen && acceptedIn < unseen.stay && !placements.has(unit) ? unseen : undefined;
}

/**
 * Call it for each successful backup. It drops the fallback replica, and after a final backup it records that the snapshot has
 * every write.
 */
export function noteRecoveryPoint(ctx: ApplyContext, saved: BackupSucceeded): void {
  const { unit, machine, startedAt, last } = saved;
  const dataset = ctx.state.newestData.get(unit);
  if (dataset?.machine !== machine) return;

  if (dataset.fallback) updateDataset(ctx, unit, () => ({ fallback: undefined }));
  if (last === undefined) return;

  const departure = departureOf(ctx.state, unit, dataset);
  updateDataset(ctx, unit, () => ({ departure: { ...departure, savedAt: startedAt, isSaved: true } }));
}

/** Lets these services start on another machine without their newest writes, once. */
export function grantConsent(ctx: ApplyContext, units: readonly string[] = []): void {
  for (const unit of units) updateDataset(ctx, unit, () => ({ acceptedIn: ctx.state.generation }));
}

/**
 * Withdraws the consent to a loss if `machine` has the newest data, because unused consent must not cover a later failure. Call it
 * when a service stays on `machine` or is placed there.
 */
export function withdrawConsent(ctx: ApplyContext, unit: string, machine: string): void {
  const dataset = ctx.state.newestData.get(unit);
  if (dataset?.machine === machine && isLossAccepted(dataset)) {
    updateDataset(ctx, unit, () => ({ acceptedIn: undefined }));
  }
}

function acceptDataLoss(ctx: ApplyContext, { unit }: { unit: string }): Answer {
  if (ctx.state.placements.has(unit)) {
    return refused("data-not-waiting", `${unit} is no longer waiting for its data`);
  }

  return updateDataset(ctx, unit, (dataset) => {
    ctx.tell({ kind: "data-loss-accepted", unit, latest: locationOf(dataset) });
    return { acceptedIn: ctx.state.generation };
  });
}

declare module "../../../core/cluster/hooks.ts" {
  interface StateHooks {
    /** The record of the service's data has been deleted. */
    datasetForgotten?(ctx: ApplyContext, unit: string): void;
    /** The only machine on which the feature's storage would receive imported data. */
    importMachine?(state: ClusterState, unit: string): string | undefined;
  }
}

function forgetDataset(ctx: ApplyContext, { unit }: { unit: string }): Answer {
  if (ctx.state.replicaSets.has(unit)) return forgetReplicaSet(ctx, unit);

  const dataset = ctx.state.newestData.get(unit);
  if (!dataset) return notFound(unit);

  ctx.state.newestData.delete(unit);
  for (const hooks of hooksOf("state")) hooks.datasetForgotten?.(ctx, unit);
  ctx.changes.units.add(unit);
  ctx.tell({ kind: "data-forgotten", unit, latest: locationOf(dataset) });

  return done();
}

/** Records data with which the service has not run yet, as placement 0. Its first start is then on their machine. */
function importDataset(
  { state, changes }: ApplyContext,
  { unit, machine }: { unit: string; machine: string },
): Answer {
  const address = state.machines.get(machine)?.address;
  if (address === undefined) return refused("machine-not-found", `no such machine: ${machine}`);

  const [required] = hooksOf("state").flatMap((hooks) => hooks.importMachine?.(state, unit) ?? []);
  const home = state.placements.get(unit)?.machine ?? required ?? machine;
  if (state.newestData.get(unit)?.stay || home !== machine) {
    return refused("dataset-in-use", `${unit} has other data already, or is on another machine`);
  }

  const departure = { at: 0, savedAt: null, isFailover: false };
  state.newestData.set(unit, { stay: 0, machine, address, isMarked: false, staleStay: null, departure });
  changes.units.add(unit);
  return done();
}

function notePaths(ctx: ApplyContext, { unit, paths }: { unit: string; paths: DatasetPaths }): Answer {
  const { newestData, units } = ctx.state;
  return updateDataset(ctx, unit, ({ machine }) => {
    // A renamed service takes over the dataset of its predecessor.
    for (const [name, other] of newestData) {
      const isSame = other.machine === machine && other.paths?.directory === paths.directory;
      if (isSame && !units.has(name)) newestData.delete(name);
    }

    return { paths };
  });
}

function setKeys(
  ctx: ApplyContext,
  { unit, current, next }: { unit: string; current: KeyPair; next: KeyPair },
): Answer {
  return updateDataset(ctx, unit, ({ stay, keys }) => ({
    keys: {
      stay,
      since: ctx.at,
      version: ++ctx.state.generation,
      current,
      next,
      former: keys?.current.public,
    },
  }));
}

/** An operator has restored a snapshot over the newest data. */
function noteRewound(
  ctx: ApplyContext,
  { unit, machine, snapshot }: { unit: string; machine: string; snapshot: string },
): Answer {
  const directory = ctx.state.newestData.get(unit)?.paths?.directory ?? null;
  ctx.tell({ kind: "data-rewound", unit, machine, snapshot, directory });
  return done();
}

function noteWaiting(ctx: ApplyContext, { unit, reason }: { unit: string; reason: string }): Answer {
  return updateDataset(ctx, unit, (dataset) => {
    ctx.tell({ kind: "data-waiting", unit, machine: dataset.machine, reason });
    return { departure: { ...departureOf(ctx.state, unit, dataset), isReported: true } };
  });
}

function endWait(ctx: ApplyContext, { unit }: { unit: string }): Answer {
  return updateDataset(ctx, unit, (dataset) => ({
    departure: { ...departureOf(ctx.state, unit, dataset), isWaitOver: true },
  }));
}

function noteCleaned(
  ctx: ApplyContext,
  { unit, stay }: { unit: string; machine: string; stay: number },
): Answer {
  return updateDataset(ctx, unit, ({ superseded }) => ({
    superseded: superseded?.filter((one) => one.stay !== stay),
  }));
}

/** Records where the directory with lost writes is now. Without a path, it has been deleted, and its record is removed. */
function noteLocated(
  ctx: ApplyContext,
  { unit, stay, path }: { unit: string; stay: number; path: string | null },
): Answer {
  return updateLostWrites(ctx, unit, stay, (lost) => (path === null ? undefined : { ...lost, path }));
}

/** Replaces or removes the record of the writes of one placement. */
export function updateLostWrites(
  ctx: ApplyContext,
  unit: string,
  stay: number,
  next: (lost: LostWrites) => LostWrites | undefined,
): Answer {
  return updateDataset(ctx, unit, ({ lostWrites }) => ({
    lostWrites: lostWrites?.flatMap((one) => (one.stay === stay ? (next(one) ?? []) : one)),
  }));
}

/**
 * Replication to the standby with this number keeps failing, or its pool is short of space. `machine` becomes the standby. In a
 * handover, the former one is not to blame, and may be chosen again.
 */
function replaceStandby(
  ctx: ApplyContext,
  command: { unit: string; number: number; machine: string; isForSpace?: true; isHandover?: true },
): Answer {
  const { unit, number, machine, isForSpace, isHandover } = command;
  const { newestData, backups, placements } = ctx.state;
  const [dataset, backup] = [newestData.get(unit), backups.get(unit)];
  const isHome = placements.get(unit)?.machine === dataset?.machine;
  const hasCause = isForSpace || isHandover || backup?.failingSince !== undefined;
  if (dataset?.copy?.number !== number || !backup || !hasCause || !isHome) {
    return refused("stale-decision", `the replication state of ${unit} has changed`);
  }

  const failed = isHandover ? null : dataset.copy.machine;
  const fallback = dataset.fallback ?? { copy: dataset.copy, savedAt: backup.at, tried: [] };
  const isBack = machine === fallback.copy.machine;
  backups.set(unit, { ...backup, at: isBack ? fallback.savedAt : null });
  ctx.tell({ kind: "copy-place", unit, machine, failed, ...(isForSpace && { isForSpace }) });

  return updateDataset(ctx, unit, () => ({
    copy: { machine, number: isBack ? fallback.copy.number : ++ctx.state.generation, since: ctx.at },
    fallback: {
      ...fallback,
      tried: [...(isForSpace ? [] : fallback.tried), ...(failed === null ? [] : [failed])],
    },
  }));
}
