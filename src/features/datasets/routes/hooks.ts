import type { RouteHooks } from "../../../api/hooks.ts";
import { backupRoutes, restoreIntoRoute } from "./backup.ts";
import { dataRoutes } from "./data.ts";

const routes = [...backupRoutes, restoreIntoRoute, ...dataRoutes];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly datasets: typeof routes;
  }
}
