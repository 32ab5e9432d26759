import type { BindOperation } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { withBuiltInHook } from "./derived-units.ts";
import { callHook } from "./primary-hook.ts";

const operations = (bind: BindOperation) => ({ callHook: bind(callHook, 2) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record) => ({ record: withBuiltInHook(view, record) }),
};
