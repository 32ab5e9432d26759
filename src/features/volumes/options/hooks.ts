import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { Volume } from "./volume.ts";

declare module "../../../core/unit/unit.ts" {
  interface Unit {
    /** Of a mount: the storage behind it. */
    readonly volume: Volume | undefined;
  }
}

export const hooks: OptionHooks = {};
