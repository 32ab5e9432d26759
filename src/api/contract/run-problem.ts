// A unit can fail, wait or restart for many reasons, and the user needs the one that matters most. `runProblem` picks
// it from the unit's view, and `isHealthy` holds only if there is none. unit-problems.ts adds what depends on the rest
// of the cluster.

import type { StatusCode } from "../../core/unit/status.ts";
import { projectOf } from "../../features/containers/options/compose.ts";
import { callMachine, type Problem, problem } from "./problem.ts";
import type { Observed, Reason, UnitView } from "./unit.ts";
import {
  isLaunched,
  isRunning,
  mayBeInactive,
  processStatus,
  servingStatusOn,
  statusOn,
} from "./unit-status.ts";

/** Whether a launched unit is known to work. A unit that is starting is not healthy yet, and has no problem either. */
export const isHealthy = (unit: UnitView): boolean =>
  runProblem(unit) === undefined &&
  (unit.rests === "done" ||
    unit.observed.some((on) => servingStatusOn(unit, on).state === "ready") ||
    (mayBeInactive(unit) && unit.observed.every((on) => statusOn(unit, on).state === "completed")));

/** What to call those of the units that work. Only a health check shows more than that a service runs. */
export function healthWord(units: readonly UnitView[]): "healthy" | "running" {
  // A project's own unit and its networks have no check.
  const services = units.filter(
    ({ type, compose, runsOnce, partOf }) =>
      type === "service" && !runsOnce && !partOf && (!compose || compose.service),
  );
  return services.length > 0 && services.every(({ health }) => health) ? "healthy" : "running";
}

/** Why a unit does not run as requested. */
export function runProblem(view: UnitView): Problem | undefined {
  const { name: unit, observed, health, reasons, rests, pending } = view;
  const about = { unit, machine: view.machine ?? undefined, detail: describeReasons(reasons) };
  const where = (code: StatusCode) => observed.find((on) => processStatus(on).code === code);
  const failed = where("process-failed");

  if (view.isRollbackUnfinished) {
    return problem("rollback-unfinished", "is stopped by an unfinished rollback", {
      unit,
      detail: `its definitions and data may not match; run flotillactl rollback ${projectOf(view) ?? unit} --data`,
    });
  }

  if (rests === "given-up") {
    return problem("unit-failed", "has failed and is no longer retried", { ...about, since: failed?.since });
  }

  if (failed) {
    const { machine, since } = failed;
    const kind = view.backupOf === undefined ? "unit-failed" : "backup-failed";
    const severity = isLaunched(view) ? "critical" : "warning";
    return problem(kind, `failed on ${callMachine(machine)}`, { ...about, machine, since, severity });
  }

  if (health?.status === "unhealthy") {
    const [detail, since] = [health.reason ?? about.detail, health.since ?? undefined];
    if (health.code !== "slow-start") {
      return problem("unit-unhealthy", "is unhealthy", { ...about, detail, since });
    }

    return problem("unit-unhealthy", "is still starting", {
      ...about,
      detail: `${detail}; ${slowStartHint(view)}`,
      since,
    });
  }

  // A launched unit that runs between its crashes counts as unhealthy above.
  const isBetweenCrashes = (on: Observed): boolean => !isLaunched(view) && !!on.isCrashing && isRunning(on);
  const crashed = rests === "done" ? undefined : (where("restarting") ?? observed.find(isBetweenCrashes));
  if (crashed) {
    const detail = "the unit keeps failing and systemd restarts it";
    const severity = isLaunched(view) ? {} : ({ severity: "warning" } as const);
    return problem("unit-restarting", "is restarting", {
      unit,
      machine: crashed.machine,
      detail,
      ...severity,
    });
  }

  if (!isLaunched(view) || rests === "done") return undefined;

  const step = reasons.find(({ constraint }) => constraint === "machine");
  if (step?.machine) {
    const machine = view.machine ?? { id: step.machine, address: "", name: step.machineName };
    const summary = `cannot be started on ${callMachine(machine)}`;
    return problem("unit-failed", summary, { unit, machine, detail: step.message });
  }

  if (health?.code === "check-unable") {
    return problem("unit-unchecked", "cannot be checked", { ...about, detail: health.reason ?? undefined });
  }

  if (observed.some(isRunning) || mayBeInactive(view) || view.movingTo) return undefined;
  if (!view.machine && observed.length === 0) {
    return problem("unit-unplaced", "is waiting for a machine", about);
  }

  if (where("unreachable") || where("activating")) return undefined;
  if (pending || (about.detail && !view.isGlobal)) {
    return problem("unit-waiting", "is waiting to start", { ...about, detail: pending ?? about.detail });
  }

  const [stopped] = observed;
  if (!stopped || observed.some((on) => processStatus(on).state !== "completed")) return undefined;

  const { machine, since } = stopped;
  return problem("unit-stopped", `is not running on ${callMachine(machine)}`, { unit, machine, since });
}

/** A rollout verifies a global unit without `trial`. */
function slowStartHint(unit: UnitView): string {
  const rollback = `flotillactl rollback ${projectOf(unit) ?? unit.name}`;
  return `to stop waiting, run ${unit.trial ? rollback : `flotillactl stop ${unit.name} or, after a release, ${rollback}`}`;
}

export function describeReason({ machine, machineName, constraint, message }: Reason): string {
  const where = machine === null ? "" : `${machineName ?? machine.slice(0, 8)}: `;
  return `${where}${constraint === "needed" || constraint === "machine" ? "" : `${constraint} `}${message}`;
}

/** Each of a hundred machines can have its own reason. */
const REASONS_MAX = 5;

/** The reason that names the command with which an operator can end the wait. */
export const dataReason = (reasons: readonly Reason[]): Reason | undefined =>
  reasons.find(({ constraint }) => constraint === "MaxDataLoss=");

function describeReasons(reasons: readonly Reason[]): string {
  const shown = [...new Set([...reasons.slice(0, REASONS_MAX), dataReason(reasons) ?? []].flat())];
  const more = reasons.length > shown.length ? [`and ${reasons.length - shown.length} more`] : [];
  return [...shown.map(describeReason), ...more].join("; ");
}
