import type { OptionHooks } from "../../../core/unit/hooks.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** How long a new revision must run before it is accepted, in milliseconds. */
    readonly minHealthyMs: number | undefined;
  }
}

export const hooks: OptionHooks = {};
