import { fleetRoutes } from "../fleet/routes.ts";
import type { Route } from "../server/route.ts";
import { artifactRoutes } from "./artifact.ts";
import { backupRoutes } from "./backup.ts";
import { restoreIntoRoute } from "./backup-into.ts";
import { checkRoutes } from "./check.ts";
import { dataRoutes } from "./data.ts";
import { driftRoutes } from "./drift.ts";
import { fleetLockRoutes } from "./fleet-lock.ts";
import { historyRoutes } from "./history.ts";
import { machineRoutes } from "./machine.ts";
import { maintenanceRoutes } from "./maintenance.ts";
import { memberRoutes } from "./member.ts";
import { placementRoutes } from "./placement.ts";
import { readyRoutes } from "./ready.ts";
import { rebalanceRoutes } from "./rebalance.ts";
import { rebootRoutes } from "./reboot.ts";
import { replicaSetRoutes } from "./replica-set.ts";
import { revisionRoutes } from "./revision.ts";
import { rolloutRoutes } from "./rollout.ts";
import { snapshotRoutes } from "./snapshot.ts";
import { tokenRoutes } from "./token.ts";
import { unitRoutes } from "./unit.ts";
import { volumeRoutes } from "./volume.ts";
import { whyRoutes } from "./why.ts";

/** All routes that the leader answers. */
export const routes: readonly Route[] = [
  ...unitRoutes,
  ...checkRoutes,
  ...driftRoutes,
  ...placementRoutes,
  ...volumeRoutes,
  ...historyRoutes,
  ...revisionRoutes,
  ...rolloutRoutes,
  ...artifactRoutes,
  ...whyRoutes,
  ...machineRoutes,
  ...rebalanceRoutes,
  ...rebootRoutes,
  ...fleetLockRoutes,
  ...readyRoutes,
  ...backupRoutes,
  restoreIntoRoute,
  ...dataRoutes,
  ...replicaSetRoutes,
  ...memberRoutes,
  ...maintenanceRoutes,
  ...snapshotRoutes,
  ...tokenRoutes,
  ...fleetRoutes,
];
