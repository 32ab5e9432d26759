import type { RouteHooks } from "../../../api/hooks.ts";
import { readyRoutes } from "./ready.ts";
import { whyRoutes } from "./why.ts";

const routes = [...whyRoutes, ...readyRoutes];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly readiness: typeof routes;
  }
}
