import { fleetRoutes } from "../../compat/fleet/routes.ts";
import { checkRoutes } from "../../features/apply/routes/check.ts";
import { driftRoutes } from "../../features/apply/routes/drift.ts";
import { artifactRoutes } from "../../features/artifacts/routes/routes.ts";
import { backupRoutes } from "../../features/datasets/routes/backup.ts";
import { restoreIntoRoute } from "../../features/datasets/routes/backup-into.ts";
import { dataRoutes } from "../../features/datasets/routes/data.ts";
import { fleetLockRoutes } from "../../features/maintenance/routes/fleet-lock.ts";
import { maintenanceRoutes } from "../../features/maintenance/routes/maintenance.ts";
import { rebalanceRoutes } from "../../features/maintenance/routes/rebalance.ts";
import { rebootRoutes } from "../../features/maintenance/routes/reboot.ts";
import { readyRoutes } from "../../features/readiness/routes/ready.ts";
import { whyRoutes } from "../../features/readiness/routes/why.ts";
import { replicaSetRoutes } from "../../features/replica-sets/routes/routes.ts";
import { revisionRoutes } from "../../features/rollouts/routes/revision.ts";
import { rolloutRoutes } from "../../features/rollouts/routes/rollout.ts";
import { volumeRoutes } from "../../features/volumes/routes/routes.ts";
import type { Route } from "../server/route.ts";
import { historyRoutes } from "./history.ts";
import { machineRoutes } from "./machine.ts";
import { memberRoutes } from "./member.ts";
import { placementRoutes } from "./placement.ts";
import { snapshotRoutes } from "./snapshot.ts";
import { tokenRoutes } from "./token.ts";
import { unitRoutes } from "./unit.ts";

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
