import type { BindOperation } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { setUpstreams } from "./upstreams.ts";

const operations = (bind: BindOperation) => ({ setUpstreams: bind(setUpstreams, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
