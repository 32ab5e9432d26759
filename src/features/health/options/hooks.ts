import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { HealthOptions } from "./health.ts";
import type { Role } from "./role.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** How to check whether it works; undefined: it is not checked. */
    readonly health: HealthOptions | undefined;
    /** Roles that only some instances of a template have at a time, for DNS. */
    readonly roles: readonly Role[];
  }
}

export const hooks: OptionHooks = {};
