import type { Health } from "../../../features/health/decisions/health.ts";
import { ailmentOf } from "../../../features/health/state/health.ts";
import { recordOn } from "../../../features/rollouts/state/rollouts.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Seen } from "../../reconcile/plan.ts";
import {
  type HealthFacts,
  type StatusFacts,
  servingStatus,
  type UnitStatus,
  unitStatus,
} from "../../unit/status.ts";
import type { Situation } from "../situation.ts";

// Collects the leader's facts for `unitStatus`.

type Observations = Pick<Situation, "view" | "machines">;

export interface CheckedHealth {
  readonly health: Health | "unknown";
  readonly reason: string | null;
  readonly code?: "port-taken" | "port-unreachable" | undefined;
  /** The unit listens properly, but the machine of a proxy cannot connect. */
  readonly concernsOnlyProxies?: boolean;
}

/** The sources of what systemd does not know. Without them, a status describes only the process. */
export interface Checks {
  readonly healthChecks: { of(unit: string, machine?: string): CheckedHealth | undefined };
  readonly replicaSets?: { standing(unit: string): { readonly role: string } | undefined };
}

/** The status of a unit's last requested start on a machine; without a machine, it is not placed. */
export function statusOn(
  now: Observations,
  unit: string,
  machine: string | undefined,
  checks?: Checks,
): UnitStatus {
  const { state } = now.view;
  const host = now.machines.get(machine ?? "");
  const seen = host?.units?.of(unit);
  return unitStatus({
    systemd: machine === undefined ? "unplaced" : systemdOn(now, unit, machine),
    start: seen && machine !== undefined ? startOn(state, unit, machine, seen) : undefined,
    rest: state.rests.get(unit)?.kind,
    stepProblem: seen && host?.unitProblem(unit),
    health: checks && (crashLoopOf(state, unit, machine) ?? checkOf(checks, unit, machine)),
    role: checks?.replicaSets?.standing(unit)?.role,
  });
}

/** The status that decides where clients are sent. A service that keeps crashing gets them while it runs. */
export const servingStatusOn = (
  now: Observations,
  unit: string,
  machine: string,
  checks?: Checks,
): UnitStatus =>
  servingStatus({ systemd: systemdOn(now, unit, machine), health: checks && checkOf(checks, unit, machine) });

function systemdOn({ machines }: Observations, unit: string, machine: string): StatusFacts["systemd"] {
  const seen = machines.get(machine)?.units?.of(unit);
  return seen ? { active: seen.active ?? "inactive", sub: seen.state?.sub ?? "" } : "unreachable";
}

/** Undefined for a unit that is not to run. */
export function startOn(
  state: ClusterState,
  unit: string,
  machine: string,
  seen: Seen,
): StatusFacts["start"] {
  const record = recordOn(state, unit, machine);
  if (record?.desired !== "launched") return undefined;
  if (state.rests.has(unit)) return "done";
  if (seen.started !== (state.placements.get(unit) ?? record).generation) return "due";
  return seen.isStarting ? "under-way" : "done";
}

/** Without a machine: on any. */
export function crashLoopOf(state: ClusterState, unit: string, machine?: string): HealthFacts | undefined {
  const ailment = ailmentOf(state, unit);
  if (!ailment?.isRestarting || (machine !== undefined && machine !== ailment.machine)) return undefined;
  return { status: "unhealthy", reason: ailment.reason, code: "crash-loop" };
}

export function checkOf({ healthChecks }: Checks, unit: string, machine?: string): HealthFacts | undefined {
  const checked = healthChecks.of(unit, machine);
  if (!checked) return undefined;
  const { health, reason, code } = checked;
  return health === "unable"
    ? { status: "unknown", reason, code: "check-unable" }
    : { status: health, reason, ...(code ? { code } : {}) };
}
