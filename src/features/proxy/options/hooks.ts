import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { ProxyOptions, Route } from "./route.ts";
import type { Upstream } from "./upstream.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly upstreams: readonly Upstream[];
    /** The host names and paths under which the proxies serve it. */
    readonly routes: readonly Route[];
    readonly proxy: ProxyOptions | undefined;
  }
}

export const hooks: OptionHooks = {};
