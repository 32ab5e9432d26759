import {
  type StatusCode,
  type StatusFacts,
  servingStatus,
  type UnitStatus,
  unitStatus,
} from "../../../core/unit/status.ts";
import type { BackupView } from "../../../features/datasets/routes/backup-view.ts";
import type { Observed, Reason, UnitView } from "../unit.ts";
import { callMachine, type Problem, problem } from "./problem.ts";

const factsOn = (
  { rests, reasons, health, replication }: UnitView,
  on: Observed | undefined,
): StatusFacts => ({
  systemd: !on ? "unplaced" : on.active === "unknown" ? "unreachable" : on,
  start: on?.start,
  rest: rests,
  stepProblem: reasons.find(
    ({ constraint, machine }) => constraint === "machine" && machine === on?.machine.id,
  )?.message,
  health,
  role: replication?.role,
});

/** The status of a unit's last requested start on one of its machines. */
export const statusOn = (unit: UnitView, on: Observed | undefined): UnitStatus =>
  unitStatus(factsOn(unit, on));

/** The status that clients see there, even if the process is about to be restarted. */
export const servingStatusOn = (unit: UnitView, on: Observed | undefined): UnitStatus =>
  servingStatus(factsOn(unit, on));

/** The status of the process alone, whatever its health. */
export const processStatus = (on: Observed): UnitStatus =>
  unitStatus({ systemd: on.active === "unknown" ? "unreachable" : on, start: on.start });

/** Whether any process of the unit runs there. */
export const isRunning = (on: Observed): boolean =>
  processStatus({ ...on, start: undefined }).state === "ready";

export const isLaunched = ({ desired, isTemplate }: UnitView): boolean =>
  desired === "launched" && !isTemplate;

/** A finished job is inactive, and so is a global mount that no unit needs. */
const mayBeInactive = ({ rests, isGlobal, type, runsOnce }: UnitView): boolean =>
  rests === "done" || (isGlobal && (type !== "service" || runsOnce === true));

/** Whether a launched unit is known to work. A unit that is starting is not healthy yet, and has no problem either. */
export const isHealthy = (unit: UnitView): boolean =>
  runProblem(unit) === undefined &&
  (unit.rests === "done" ||
    unit.observed.some((on) => servingStatusOn(unit, on).state === "ready") ||
    (mayBeInactive(unit) && unit.observed.every((on) => statusOn(unit, on).state === "completed")));

/** Why a unit does not run as requested. */
export function runProblem(view: UnitView): Problem | undefined {
  const { name: unit, observed, health, reasons, rests, pending } = view;
  const about = { unit, machine: view.machine ?? undefined, detail: describeReasons(reasons) };
  const where = (code: StatusCode) => observed.find((on) => processStatus(on).code === code);
  const failed = where("process-failed");
  if (rests === "given-up")
    return problem("unit-failed", "has failed and is no longer retried", { ...about, since: failed?.since });
  if (failed) {
    const { machine, since } = failed;
    const kind = view.backupOf === undefined ? "unit-failed" : "backup-failed";
    const severity = isLaunched(view) ? "critical" : "warning";
    return problem(kind, `failed on ${callMachine(machine)}`, { ...about, machine, since, severity });
  }
  if (health?.status === "unhealthy") {
    const [detail, since] = [health.reason ?? about.detail, health.since ?? undefined];
    return problem("unit-unhealthy", "is unhealthy", { ...about, detail, since });
  }
  if (!isLaunched(view) || rests === "done") return undefined;
  const crashed = where("restarting");
  if (crashed) {
    const detail = "the unit keeps failing and systemd restarts it";
    return problem("unit-restarting", "is restarting", { unit, machine: crashed.machine, detail });
  }
  const step = reasons.find(({ constraint }) => constraint === "machine");
  if (step?.machine) {
    const machine = view.machine ?? { id: step.machine, address: "", name: step.machineName };
    const summary = `cannot be started on ${callMachine(machine)}`;
    return problem("unit-failed", summary, { unit, machine, detail: step.message });
  }
  if (health?.code === "check-unable")
    return problem("unit-unchecked", "cannot be checked", { ...about, detail: health.reason ?? undefined });
  if (observed.some(isRunning) || mayBeInactive(view) || view.movingTo) return undefined;
  if (!view.machine && observed.length === 0)
    return problem("unit-unplaced", "is waiting for a machine", about);
  if (where("unreachable") || where("activating")) return undefined;
  if (pending || (about.detail && !view.isGlobal))
    return problem("unit-waiting", "is waiting to start", { ...about, detail: pending ?? about.detail });
  const [stopped] = observed;
  if (!stopped || observed.some((on) => processStatus(on).state !== "completed")) return undefined;
  const { machine, since } = stopped;
  return problem("unit-stopped", `is not running on ${callMachine(machine)}`, { unit, machine, since });
}

/** Problems that a unit can have while it runs. With a single machine there is no failover that could lose data. */
export function* dataProblems(
  view: UnitView,
  canFailOver: boolean,
  hasBackupUnit: boolean,
): Generator<Problem> {
  const { name: unit, backup, undone, unprotected } = view;
  // A stop can interrupt a backup, and no later one would end that failure.
  const isStopped = !isLaunched(view) && !view.observed.some(isRunning);
  if (backup?.failingSince && !isStopped) {
    const summary = backup.copiedTo
      ? `cannot be replicated to its standby ${callMachine(backup.copiedTo)}`
      : "cannot be backed up";
    yield problem("backup-failed", summary, {
      unit,
      detail: `see flotillactl journal ${backup.by}`,
      since: backup.failingSince,
    });
  }
  if (backup?.isLate)
    yield problem("backup-late", "has no recent backup", { unit, since: backup.at ?? undefined });
  else if (unprotected !== undefined && canFailOver && isLaunched(view))
    yield problem("data-unprotected", "would lose its data in a failover", { unit, detail: unprotected });
  else if (hasBackupUnit && !backup?.at && isLaunched(view))
    yield problem("backup-missing", "has no backup yet", { unit });
  if (backup?.problem)
    yield problem("backup-invalid", "has a backup that failed verification", {
      unit,
      detail: backup.problem,
    });
  if (view.archive) yield* archiveProblems(unit, view.archive, isStopped);
  if (undone)
    yield problem("unit-rolled-back", "was rolled back", {
      unit,
      detail: `the new revision did not start: ${undone.reason}`,
    });
}

/** A healthy standby must not hide that the backups to the repository fail. */
function* archiveProblems(unit: string, archive: BackupView, isStopped: boolean): Generator<Problem> {
  const about = { unit, detail: `see flotillactl journal ${archive.by}` };
  if (archive.failingSince && !isStopped)
    yield problem("backup-failed", "cannot be backed up to its repository", {
      ...about,
      since: archive.failingSince,
    });
  if (archive.isLate)
    yield problem("backup-late", "has no recent backup in its repository", {
      ...about,
      since: archive.at ?? undefined,
    });
  if (archive.problem)
    yield problem("backup-invalid", "has a backup in its repository that failed verification", {
      unit,
      detail: archive.problem,
    });
}

export function describeReason({ machine, machineName, constraint, message }: Reason): string {
  const where = machine === null ? "" : `${machineName ?? machine.slice(0, 8)}: `;
  return `${where}${constraint === "needed" || constraint === "machine" ? "" : `${constraint} `}${message}`;
}

/** Each of a hundred machines can have its own reason. */
const REASONS_MAX = 5;

function describeReasons(reasons: readonly Reason[]): string {
  const more = reasons.length > REASONS_MAX ? [`and ${reasons.length - REASONS_MAX} more`] : [];
  return [...reasons.slice(0, REASONS_MAX).map(describeReason), ...more].join("; ");
}
