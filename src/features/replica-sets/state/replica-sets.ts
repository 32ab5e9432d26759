// The record of a replica set, and the commands that change it: assigning a disk to an instance, beginning an election,
// choosing the successor and noting its promotion. Each handler checks the rules again, so that a stale decision cannot
// promote the wrong instance. ../decisions/election.ts describes the phases.

import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import { startAgain } from "../../../core/cluster/placements.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { singleServiceOf } from "../../datasets/options/replica-set.ts";
import { storeReplicaSet } from "../../datasets/state/replica-set.ts";
import {
  type Branch,
  epochOfLog,
  type FollowMethod,
  isConclusive,
  isInHistory,
  type LogEnd,
  longestLogs,
  type SealedLog,
  withBranch,
} from "./succession.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** By template. */
    readonly replicaSets: Map<string, ReplicaSetRecord>;
  }
}

/** Three instances of a template with PrimaryHook=. Like every dataset, the record outlives its units. */
export interface ReplicaSetRecord {
  /**
   * `new`: no instance is known to have the data · `sealing`: instances stop receiving from the former primary · `promoting`: the
   * successor is chosen · `active`: it is the primary.
   */
  readonly phase: "new" | "sealing" | "promoting" | "active";
  /** Grows with each election. */
  readonly epoch: number;
  /** While sealing: the former primary. */
  readonly primary: string | null;
  /** The primary runs under its machine's lease. */
  readonly isLeased: boolean;
  /** Identifies the data, and changes with a restore; null until the first primary is chosen. */
  readonly data: string | null;
  /** With it, standbys authenticate to the primary. No view or event shows it. */
  readonly secret: string;
  readonly directory: string;
  /** The disk assignments, by instance. The key is stored under this name. */
  readonly seats: Readonly<Record<string, DiskAssignment>>;
  readonly branches: readonly Branch[];
  /** Present until the successor is promoted. */
  readonly election?: Election | undefined;
}

/** The disk of one instance. */
interface DiskAssignment {
  readonly machine: string;
  readonly disk: string;
  /** The disk is new, and may lack writes that its predecessor acknowledged (rule 5). */
  readonly isJoining: boolean;
  /** The disk is known to have had this much of the log (rule 8). */
  readonly reached?: LogEnd;
}

export interface ElectionRequest {
  readonly reason: string;
  /** The successor of a switchover. With `seed` or `acceptsLoss`, no other instance is chosen. */
  readonly target?: string;
  /** The target begins new data: empty, from its directory, or from a staged backup. */
  readonly seed?: {
    readonly from: "create" | "adopt" | "staged";
    readonly data: string;
    readonly secret: string;
  };
  readonly acceptsLoss?: true;
}

interface Election extends ElectionRequest {
  /** The generation in which the former primary restarts as a standby; absent if it was not placed. */
  readonly stopGeneration?: number;
}

export const replicaSetCommands = {
  "replica-seat": decision(assignDisk),
  "replica-elect": decision(elect),
  "replica-choose": decision(choose),
  "replica-promoted": decision(notePromoted),
  "replica-progress": decision(noteProgress),
  "replica-rebuilding": decision(noteRebuilding),
};

const outdated = (template: string): Answer =>
  refused("stale-decision", `the replica set ${template} has changed in the meantime`);

const withoutPrimary = {
  phase: "new",
  primary: null,
  isLeased: false,
  branches: [],
  election: undefined,
} as const;

/** Records the disk of an instance. `seat` is the stored name of the assignment. */
function assignDisk(
  ctx: ApplyContext,
  {
    template,
    unit,
    seat,
    directory,
  }: { template: string; unit: string; seat: DiskAssignment; directory: string },
): Answer {
  const fresh: ReplicaSetRecord = {
    ...withoutPrimary,
    epoch: 0,
    data: null,
    secret: "",
    directory,
    seats: {},
  };

  const set = ctx.state.replicaSets.get(template) ?? fresh;
  const before = set.seats[unit];
  const isSameDisk = before?.disk === seat.disk && before.machine === seat.machine;
  if (ctx.state.placements.get(unit)?.machine !== seat.machine) return outdated(template);
  if (!seat.isJoining && !(isSameDisk && set.phase === "active")) return outdated(template);

  const about = { unit, machine: seat.machine };
  if (!seat.isJoining) ctx.tell({ kind: "standby-joined", ...about });
  else if (before && !isSameDisk) ctx.tell({ kind: "standby-replaced", ...about, isNewDisk: true });
  else if (before?.reached) ctx.tell({ kind: "standby-replaced", ...about, isNewDisk: false });

  return storeReplicaSet(ctx, template, { ...set, directory, seats: { ...set.seats, [unit]: seat } });
}

interface Elect {
  readonly template: string;
  readonly after: number;
  readonly promised: number;
  readonly request: ElectionRequest;
}

/** Ends the epoch `after`. The new epoch is above `promised`, the highest that an instance reports. */
function elect(ctx: ApplyContext, { template, after, promised, request }: Elect): Answer {
  const { state } = ctx;
  const set = state.replicaSets.get(template);
  if (set?.epoch !== after) return outdated(template);

  // Only a restart demotes a primary (rule 1).
  startAgain(ctx, set.primary === null ? [] : [set.primary]);
  const stopGeneration = state.placements.get(set.primary ?? "")?.generation;

  // Epochs and placements share one counter, because both order the snapshots in a repository.
  state.generation = Math.max(state.generation, promised) + 1;
  const election = { ...request, ...(stopGeneration === undefined ? {} : { stopGeneration }) };

  ctx.tell({
    kind: "electing",
    unit: set.primary ?? request.target ?? template,
    template,
    reason: request.reason,
  });

  return storeReplicaSet(ctx, template, { ...set, phase: "sealing", epoch: state.generation, election });
}

/** The branch that `unit` begins; undefined if the rules of succession do not allow it. */
function branchOf(set: ReplicaSetRecord, unit: string, logs: readonly SealedLog[]): Branch | undefined {
  const { epoch, branches, election, seats } = set;
  if (election?.seed) return unit === election.target ? { epoch, parent: null, fork: 0 } : undefined;

  const log = logs.find((each) => each.unit === unit);
  const parent = log && epochOfLog(branches, log);
  if (!log || parent === undefined) return undefined;

  const branch = { epoch, parent, fork: log.position };
  if (election?.acceptsLoss) return unit === election.target ? { ...branch, isLossy: true } : undefined;

  const counts = (each: SealedLog) =>
    seats[each.unit]?.isJoining === false &&
    epochOfLog(branches, each) !== undefined &&
    isInHistory(branches, each);

  const sealed = logs.filter(counts).map((each) => each.unit);
  const isSafe = sealed.includes(unit) && isConclusive(sealed, set.primary);
  return isSafe && longestLogs(branches, logs).includes(log) ? branch : undefined;
}

interface Choose {
  readonly template: string;
  readonly epoch: number;
  readonly unit: string;
  readonly logs: readonly SealedLog[];
}

function choose(ctx: ApplyContext, { template, epoch, unit, logs }: Choose): Answer {
  const { replicaSets, placements, newestData } = ctx.state;
  const set = replicaSets.get(template);
  const branch = set?.phase === "sealing" && set.epoch === epoch ? branchOf(set, unit, logs) : undefined;
  if (!set || !branch) return outdated(template);

  const { seed } = set.election ?? {};
  const isForced = seed !== undefined || branch.isLossy === true;

  // After a forced choice, the other disks hold a history that is no longer wanted.
  const seats = Object.entries(set.seats).map(
    ([name, assignment]) =>
      [name, isForced ? { ...assignment, isJoining: name !== unit } : assignment] as const,
  );

  // The directories of the single server now belong to the instances, and must not be cleaned up as superseded.
  if (seed) newestData.delete(singleServiceOf(template));
  if (branch.isLossy) ctx.tell({ kind: "primary-forced", unit });

  return storeReplicaSet(ctx, template, {
    ...set,
    ...(seed && { data: seed.data, secret: seed.secret }),
    phase: "promoting",
    primary: unit,
    isLeased: placements.get(unit)?.exclusive === true,
    seats: Object.fromEntries(seats),
    branches: withBranch(seed ? [] : set.branches, branch),
  });
}

function notePromoted(ctx: ApplyContext, { template, epoch }: { template: string; epoch: number }): Answer {
  const set = ctx.state.replicaSets.get(template);
  const placement = ctx.state.placements.get(set?.primary ?? "");
  if (set?.phase !== "promoting" || set.epoch !== epoch || !placement) return outdated(template);

  const { unit, machine, exclusive } = placement;
  const { reason = "", target, seed } = set.election ?? {};
  if (seed?.from === "staged") ctx.tell({ kind: "data-rewound", unit, template });

  const kind = target === undefined ? "failed-over" : "promoted";
  ctx.tell({ kind, unit, machine, reason });

  return storeReplicaSet(ctx, template, {
    ...set,
    phase: "active",
    isLeased: exclusive,
    election: undefined,
  });
}

interface Progress {
  readonly template: string;
  readonly epoch: number;
  readonly timeline?: string;
  readonly disks: readonly { readonly disk: string; readonly position: number }[];
}

/** The timeline of the primary of `epoch`, and the positions that disks have reached in that epoch. */
function noteProgress(ctx: ApplyContext, { template, epoch, timeline, disks }: Progress): Answer {
  const set = ctx.state.replicaSets.get(template);
  if (set?.phase !== "active" || set.epoch !== epoch) return outdated(template);

  const seats = Object.entries(set.seats).map(([unit, assignment]) => {
    const position = disks.find(({ disk }) => disk === assignment.disk)?.position;
    const isNoted = position !== undefined && !assignment.isJoining;
    return [unit, isNoted ? { ...assignment, reached: { epoch, position } } : assignment] as const;
  });

  const branches = set.branches.map((branch) =>
    branch.epoch === epoch && timeline !== undefined ? { timeline, ...branch } : branch,
  );
  return storeReplicaSet(ctx, template, { ...set, seats: Object.fromEntries(seats), branches });
}

function noteRebuilding(
  ctx: ApplyContext,
  { unit, method }: { template: string; unit: string; method: FollowMethod },
): Answer {
  ctx.tell({ kind: "standby-rebuilding", unit, method });
  return done();
}

/** A snapshot of the cluster does not show which instance was promoted after it was saved, so a person must choose. */
export const replicaSetsOfOldCluster = ({ replicaSets }: ClusterState): ClusterState["replicaSets"] =>
  new Map([...replicaSets].map(([template, set]) => [template, { ...set, ...withoutPrimary }]));
