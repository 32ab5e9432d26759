import type { BindOperation, SharedLimits } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { checkHealth } from "./health-check.ts";
import { findListeners, tryPort } from "./ports.ts";

const operations = (bind: BindOperation, { checks }: SharedLimits) => ({
  checkHealth: bind(checkHealth, checks),
  findListeners: bind(findListeners, checks),
  // A firewall makes these hang, which must not delay the health checks.
  tryPort: bind(tryPort, 2),
});

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
