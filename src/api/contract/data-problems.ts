// A service can run well while its data are in danger. This file reports what is wrong with its backups, copies or
// volumes. health.ts lists the results with the cluster's other problems.

import { projectOf } from "../../features/containers/options/compose.ts";
import type { BackupView } from "../../features/datasets/routes/backup-view.ts";
import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import { callMachine, type Problem, problem } from "./problem.ts";
import type { UnitView } from "./unit.ts";
import { isLaunched, isRunning } from "./unit-status.ts";

/** Whether the data are safe from the loss of their machine. With a single machine there is no failover that could lose data. */
function protectionProblem(
  view: UnitView,
  canFailOver: boolean,
  hasBackupUnit: boolean,
): Problem | undefined {
  const { name: unit, backup, missingCopy, unprotected } = view;
  const snapshot = backup?.copiedTo ? "copy" : "backup";
  if (backup?.isLate) {
    return problem("backup-late", `has no recent ${snapshot}`, { unit, since: backup.at ?? undefined });
  }

  if (!isLaunched(view)) {
    return undefined;
  }

  if (missingCopy !== undefined) {
    const kind = canFailOver ? "data-unprotected" : "backup-missing";
    return problem(kind, "has no copy on another machine", { unit, detail: missingCopy });
  }

  if (unprotected !== undefined && canFailOver) {
    return problem("data-unprotected", "has data on only one machine", { unit, detail: unprotected });
  }

  const isMissing = hasBackupUnit && !backup?.at && !view.archive?.at;
  return isMissing ? problem("backup-missing", `has no ${snapshot} yet`, { unit }) : undefined;
}

/** Problems that a unit can have while it runs. */
export function* dataProblems(
  view: UnitView,
  canFailOver: boolean,
  hasBackupUnit: boolean,
): Generator<Problem> {
  const { name: unit, backup, undone } = view;
  const snapshot = backup?.copiedTo ? "copy" : "backup";

  // A stop can interrupt a backup, and no later one would end that failure.
  const isStopped = !isLaunched(view) && !view.observed.some(isRunning);
  if (backup?.failingSince && !backup.lacksStandby && !isStopped) {
    const summary = backup.copiedTo
      ? `cannot be replicated to its standby ${callMachine(backup.copiedTo)}`
      : "cannot be backed up";

    yield problem("backup-failed", summary, {
      unit,
      detail: `see flotillactl journal ${backup.by}`,
      since: backup.failingSince,
    });
  }

  const unsafe = protectionProblem(view, canFailOver, hasBackupUnit);
  if (unsafe) yield unsafe;

  if (backup?.problem) {
    yield problem("backup-invalid", `has a ${snapshot} that failed verification`, {
      unit,
      detail: backup.problem,
    });
  }

  if (view.isRepositoryShared) {
    yield problem("backup-shared", "shares its backup repository with another cluster", {
      unit: view.partOf ?? view.backupOf ?? unit,
      detail: "stop the service in one cluster, or give it another repository",
    });
  }

  if (view.slowSnapshots && !isStopped) {
    const { durationMs, pauseMs, remedy } = view.slowSnapshots;
    const pause = pauseMs >= 100 ? ` and pause it for ${(pauseMs / 1000).toFixed(1)} s` : "";
    yield problem("backup-slow", `has slow snapshots, which take ${Math.ceil(durationMs / 1000)} s${pause}`, {
      unit,
      detail: remedy,
    });
  }

  if (view.archive) yield* archiveProblems(unit, view.archive, isStopped);
  if (undone) {
    yield problem("unit-rolled-back", "was rolled back", {
      unit,
      detail: `the new revision did not start: ${undone.reason}${undone.hasSnapshot ? `; ${dataRollbackHint(view)}` : ""}`,
    });
  }
}

export const dataRollbackHint = (unit: UnitView): string =>
  `if the release has changed the data, run flotillactl rollback ${projectOf(unit) ?? unit.name} --data`;

/** A healthy standby must not hide that the backups to the repository fail. */
function* archiveProblems(unit: string, archive: BackupView, isStopped: boolean): Generator<Problem> {
  const about = { unit, detail: `see flotillactl journal ${archive.by}` };
  if (archive.failingSince && !isStopped) {
    yield problem("backup-failed", "cannot be backed up to its repository", {
      ...about,
      since: archive.failingSince,
    });
  }

  if (archive.isLate) {
    yield problem("backup-late", "has no recent backup in its repository", {
      ...about,
      since: archive.at ?? undefined,
    });
  }

  if (archive.problem) {
    yield problem("backup-invalid", "has a backup in its repository that failed verification", {
      unit,
      detail: archive.problem,
    });
  }
}

export function volumeProblem({ name, unit, problem: failure, copies }: VolumeView): Problem | undefined {
  if (failure) {
    return problem("volume-failed", `cannot use volume ${name}`, { unit, detail: failure.message });
  }

  if (!copies) return undefined;
  if (copies.problem) {
    return problem("volume-degraded", "has replicas in an unknown state", {
      unit,
      detail: copies.problem.message,
    });
  }

  const behind = copies.each.filter(({ state }) => state !== "whole");
  if (behind.length === 0) return undefined;

  const total = copies.each.length;
  return problem("volume-degraded", `has ${total - behind.length} of ${total} replicas in sync`, {
    unit,
    detail: behind
      .map((copy) => `${copy.machine ? callMachine(copy.machine) : copy.name}: ${copy.state}`)
      .join(", "),
    since: behind.map(({ since }) => since).sort()[0],
  });
}
