// The rules that keep every acknowledged write of a replica set. A write is acknowledged once it is on the primary and on one
// of the two standbys. docs/internals/replica-sets.md numbers the rules.

/** The log that the primary of one epoch writes. It continues the log of `parent` at the position `fork`. */
export interface Branch {
  readonly epoch: number;
  /** Null for the first branch of new or adopted data. */
  readonly parent: number | null;
  readonly fork: number;
  /** A person accepted that acknowledged writes may follow the fork in the parent. */
  readonly isLossy?: true;
  /** How the hook identifies this log; absent until the primary has reported it, or if the hook reports none. */
  readonly timeline?: string;
}

/** How far an instance's log reaches. `epoch` is that of the last primary that it followed, or its own. */
export interface LogEnd {
  readonly epoch: number;
  readonly position: number;
}

/** A log as an instance reports it. */
export interface ReportedLog extends LogEnd {
  readonly timeline?: string | undefined;
}

/** The final log of a sealed instance. */
export interface SealedLog extends ReportedLog {
  readonly unit: string;
}

/** The branch of `epoch` and its ancestors, newest first. */
export function lineageOf(branches: readonly Branch[], epoch: number | null): Branch[] {
  const branch = branches.find((each) => each.epoch === epoch);
  return branch ? [branch, ...lineageOf(branches, branch.parent)] : [];
}

/**
 * The epoch in which a log ends; undefined if that branch is no longer known. A standby that has not reached its primary's fork
 * may still lack writes of the earlier epoch, so it must not outrank the instances of that epoch (rule 4).
 */
export const epochOfLog = (branches: readonly Branch[], { epoch, position }: LogEnd): number | undefined =>
  lineageOf(branches, epoch).find(({ fork }) => fork <= position)?.epoch;

/**
 * Whether only the primaries of its lineage wrote this log (rule 7). A standby that somebody promoted keeps its epoch, but
 * begins a timeline of its own.
 */
export const isInHistory = (branches: readonly Branch[], log: ReportedLog): boolean =>
  lineageOf(branches, log.epoch).some(
    ({ timeline }, index, lineage) =>
      (timeline === undefined || log.timeline === undefined || timeline === log.timeline) &&
      log.position <= (lineage[index - 1]?.fork ?? Number.POSITIVE_INFINITY),
  );

/** Whether a disk has less than it once reported, so that it may lack writes that it acknowledged (rule 8). */
export const hasRegressed = (reached: LogEnd | undefined, log: LogEnd): boolean =>
  reached !== undefined && (log.epoch - reached.epoch || log.position - reached.position) < 0;

/** Whether these sealed instances have every acknowledged write, and leave no pair that could acknowledge another (rule 3). */
export const isConclusive = (sealed: readonly string[], formerPrimary: string | null): boolean =>
  new Set(sealed).size >= 2 || sealed.some((unit) => unit === formerPrimary);

/** The logs that contain all acknowledged writes of the others. */
export function longestLogs(branches: readonly Branch[], logs: readonly SealedLog[]): SealedLog[] {
  const compare = (a: LogEnd, b: LogEnd): number =>
    (epochOfLog(branches, a) ?? 0) - (epochOfLog(branches, b) ?? 0) || a.position - b.position;

  return logs.filter((log) => logs.every((other) => compare(log, other) >= 0));
}

/** How an instance becomes a standby. `replace` is a clone that keeps the previous data. */
export type FollowMethod = "stream" | "rewind" | "clone" | "replace";

/** How a sealed instance with this log follows the primary of `epoch` (rule 6). */
export function followMethod(branches: readonly Branch[], epoch: number, log: ReportedLog): FollowMethod {
  const isKnown = lineageOf(branches, log.epoch).length > 0;
  if (isKnown && !isInHistory(branches, log)) return "replace";
  if (log.epoch === epoch) return "stream";

  const lineage = lineageOf(branches, epoch);
  const fork = lineage.find(({ parent }) => parent === log.epoch)?.fork;
  if (fork !== undefined && log.position <= fork) return "stream";
  if (lineage.some((branch) => branch.isLossy && branch.epoch > log.epoch)) return "replace";

  return fork === undefined ? "clone" : "rewind";
}

const BRANCHES_MAX = 20;

/** Adds a branch, and forgets the oldest ones. An instance whose branch is forgotten is cloned again. */
export function withBranch(branches: readonly Branch[], added: Branch): Branch[] {
  const lineage = lineageOf([...branches, added], added.epoch);
  const abandoned = branches.filter((branch) => !lineage.includes(branch));
  return [...lineage.slice(0, BRANCHES_MAX), ...abandoned.slice(0, BRANCHES_MAX)].sort(
    (a, b) => b.epoch - a.epoch,
  );
}
