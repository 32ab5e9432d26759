import type { Command } from "../../../core/cluster/command.ts";
import type { Situation } from "../../../core/leader/leader.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { archivedBy } from "../options/data.ts";

/** A move or a stop interrupts an archive run just before it stops the service. That is no failure. */
const STOPPING_MS = 5_000;

/**
 * Backup=: records when a unit was last saved, and reports when that is longer ago than BackupMaxAge=. `countedMs` is the start
 * of the run that was recorded last: it says nothing about a new unit of the same name.
 */
export function decideBackup(
  { view, machines, wallMs }: Situation,
  by: string,
  countedMs: number | undefined,
): Verdict<Command> {
  const backup = view.catalog.get(by)?.flotilla.backup;
  if (backup === undefined) return {};
  const { of: unit, maxAgeMs } = backup;
  const { placements, backups, newestData } = view.state;
  const placement = placements.get(by);
  const last = backups.get(unit);
  const lastAt = last?.at ?? null;
  const observed = placement && machines.get(placement.machine)?.units;
  const run = observed?.of(by).state?.run;
  const isNew = run?.isGood && run.startedAtMs !== countedMs && (lastAt === null || run.startedAtMs > lastAt);
  if (placement && isNew)
    return { task: { kind: "saved", unit, by, machine: placement.machine, startedAt: run.startedAtMs } };
  // decideDataset reports the failures of other backup units.
  const service = archivedBy(by);
  const hasFailed =
    service && observed?.of(by).active === "failed" && observed.of(service).active === "active";
  if (hasFailed && run && run.startedAtMs > (lastAt ?? 0) && last?.failingSince === undefined)
    return { task: { kind: "backup-failed", unit, by, startedAt: run.startedAtMs }, holdMs: STOPPING_MS };
  // A unit on no machine has nothing new to save. Before the first run it is enough that its saver is placed.
  if (maxAgeMs === undefined || last?.isLate || !(placement || placements.has(unit))) return {};
  const fromMs = lastAt ?? newestData.get(unit)?.copy?.since ?? placement?.since;
  if (fromMs === undefined) return {};
  const againMs = fromMs + maxAgeMs - wallMs;
  return againMs < 0
    ? { task: { kind: "backup-late", unit, by, lastAt, maxAgeMs } }
    : { againMs: againMs + 1 };
}

/** A snapshot that is to be restored and checked. */
export interface DueVerification {
  readonly unit: string;
  readonly machine: string;
  /** The same for every leader until the members agree on a result: the next one takes over what this one has begun. */
  readonly attempt: string;
}

/** The first verification, and the next one after a failure, is due after this share of BackupVerify=. */
const SOONER = 1 / 10;
const SOONER_MS_MAX = 86_400_000;
/** How long after finding its machine busy a unit is looked at again, in milliseconds. */
const TURN_MS = 60_000;

/** BackupVerify=: when the latest snapshot is verified again. `busy` are the machines that verify one now. */
export function decideVerification(
  { view, machines, wallMs }: Situation,
  by: string,
  busy: ReadonlySet<string>,
): Verdict<DueVerification> {
  const { of: unit, verifyMs } = view.catalog.get(by)?.flotilla.backup ?? {};
  const placement = view.state.placements.get(by);
  if (unit === undefined || verifyMs === undefined || !placement) return {};
  const { machine, generation, since } = placement;
  const { at = null, verification } = view.state.backups.get(unit) ?? {};
  if (at === null || machines.get(machine)?.phase !== "ready") return {};
  const waitMs = verification?.problem === null ? verifyMs : Math.min(verifyMs * SOONER, SOONER_MS_MAX);
  const leftMs = (verification?.at ?? since) + waitMs - wallMs;
  if (leftMs > 0) return { againMs: leftMs };
  if (busy.has(machine)) return { againMs: TURN_MS };
  return { task: { unit, machine, attempt: `${generation}-${verification?.at ?? 0}` } };
}
