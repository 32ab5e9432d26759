import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import type { CheckedHealth } from "./health.ts";

declare module "../../../core/leader/decisions/status.ts" {
  interface Checks {
    readonly healthChecks: { of(unit: string, machine?: string): CheckedHealth | undefined };
  }
}

/** Without `machine`, a crash loop on any machine counts. */
function crashLoopOf(state: ClusterState, unit: string, machine?: string): HealthFacts | undefined {
  const failure = healthFailureOf(state, unit);
  if (!failure?.isRestarting || (machine !== undefined && machine !== failure.machine)) return undefined;
  return { status: "unhealthy", reason: failure.reason, code: "crash-loop" };
}

function checkOf({ healthChecks }: Checks, unit: string, machine?: string): HealthFacts | undefined {
  const checked = healthChecks.of(unit, machine);
  if (!checked) return undefined;
  const { health, reason, code } = checked;
  return health === "unable"
    ? { status: "unknown", reason, code: "check-unable" }
    : { status: health, reason, ...(code ? { code } : {}) };
}

export const hooks: DecisionHooks = {
  // A service that keeps crashing gets clients while it runs.
  healthOf: (state, checks, unit, machine, isServing) =>
    (isServing ? undefined : crashLoopOf(state, unit, machine)) ?? checkOf(checks, unit, machine),
};
