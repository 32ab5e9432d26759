import type { RouteHooks } from "../../../api/hooks.ts";
import { fleetLockRoutes, lockDialect } from "./fleet-lock.ts";
import { maintenanceRoutes } from "./maintenance.ts";
import { rebalanceRoutes } from "./rebalance.ts";
import { rebootRoutes } from "./reboot.ts";

const routes = [...rebalanceRoutes, ...rebootRoutes, ...fleetLockRoutes, ...maintenanceRoutes];

export const hooks: RouteHooks = { routes, dialect: lockDialect };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly maintenance: typeof routes;
  }
}
