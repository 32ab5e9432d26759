// Adds the results of health checks to the leader's decisions, such as a unit's status and whether it gets clients.

import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import { type CheckedHealth, checkOf, crashLoopOf } from "./health.ts";
import { hasData } from "./slow-starts.ts";

declare module "../../../core/leader/decisions/status.ts" {
  interface Checks {
    readonly healthChecks: {
      of(unit: string, machine?: string): CheckedHealth | undefined;
      isUnconfirmed?(unit: string): boolean;
    };
  }
}

export const hooks: DecisionHooks = {
  hasData,
  healthOf: (state, checks, unit, machine, isServing) => {
    const checked = checkOf(checks, unit, machine);

    // A service gets clients while it runs, even if it keeps crashing or has just been reloaded.
    if (isServing) return checked;

    const isUnconfirmed = checked?.status === "healthy" && checks.healthChecks.isUnconfirmed?.(unit);
    return (
      crashLoopOf(state, unit, machine) ?? (isUnconfirmed ? { ...checked, status: "starting" } : checked)
    );
  },
};
