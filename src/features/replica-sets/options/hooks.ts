import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { PrimaryOptions } from "./primary.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Of an instance of a replica set, whose `addresses` and `data` are found here. */
    readonly primary: PrimaryOptions | undefined;
  }
}

export const hooks: OptionHooks = {};
