import type { RouteHooks } from "../../../api/hooks.ts";
import { revisionRoutes } from "./revision.ts";
import { rolloutRoutes } from "./rollout.ts";

const routes = [...revisionRoutes, ...rolloutRoutes];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly rollouts: typeof routes;
  }
}
