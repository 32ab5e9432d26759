import "../features.ts";
import { leaderRoutes } from "../../src/api/routes/routes.ts";
import { loadRoles } from "../../src/core/feature.ts";

await loadRoles("routes");

/** The routes of the core and of all features. */
export const routes = leaderRoutes();
