import type { RouteHooks } from "../../../api/hooks.ts";
import { checkRoutes } from "./check.ts";
import { driftRoutes } from "./drift.ts";

const routes = [...checkRoutes, ...driftRoutes];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly apply: typeof routes;
  }
}
