import type { Route } from "./server/route.ts";

/** What a feature adds to the API. */
export interface RouteHooks {
  /** The feature's endpoints. The leader answers them. */
  readonly routes: readonly Route[];
}

/**
 * The types of all lists of routes, from which the client takes the types of its requests and answers. The core and each feature
 * add their list by declaration merging.
 */
// biome-ignore lint/suspicious/noEmptyInterface: filled by declaration merging
export interface RouteLists {}

declare module "../core/feature.ts" {
  interface Hooks {
    readonly routes: RouteHooks;
  }
}
