import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { FloatingAddress } from "./address.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Addresses that go with it from machine to machine. */
    readonly addresses: readonly FloatingAddress[];
    /** The script that has the provider move the addresses. */
    readonly addressHook: string | undefined;
  }
}

export const hooks: OptionHooks = {};
