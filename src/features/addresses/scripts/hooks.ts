import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { addressOfUnit, addressProblemPath } from "../options/address.ts";

export const hooks: ScriptHooks = {
  failureFile: (_view, unit) => {
    const ip = addressOfUnit(unit);
    return ip === undefined ? undefined : { path: addressProblemPath(ip) };
  },
};
