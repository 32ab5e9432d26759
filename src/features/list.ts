// The features of this build, in their layers. `order` fixes two sequences that must not depend on that list: the one
// in which the leader creates its controllers, and the one in which unit options are read and documented.

import type { Feature, Order } from "../core/feature.ts";
import { addresses } from "./addresses/feature.ts";
import { adoption } from "./adoption/feature.ts";
import { apply } from "./apply/feature.ts";
import { artifacts } from "./artifacts/feature.ts";
import { configuration } from "./configuration/feature.ts";
import { containers } from "./containers/feature.ts";
import { datasets } from "./datasets/feature.ts";
import { diagnosis } from "./diagnosis/feature.ts";
import { dns } from "./dns/feature.ts";
import { escapes } from "./escapes/feature.ts";
import { firewall } from "./firewall/feature.ts";
import { fleet } from "./fleet/feature.ts";
import { health } from "./health/feature.ts";
import { incidents } from "./incidents/feature.ts";
import { maintenance } from "./maintenance/feature.ts";
import { memory } from "./memory/feature.ts";
import { mesh } from "./mesh/feature.ts";
import { owners } from "./owners/feature.ts";
import { proxy } from "./proxy/feature.ts";
import { readiness } from "./readiness/feature.ts";
import { repairs } from "./repairs/feature.ts";
import { replicaSets } from "./replica-sets/feature.ts";
import { rollouts } from "./rollouts/feature.ts";
import { syncVolumes } from "./sync-volumes/feature.ts";
import { volumes } from "./volumes/feature.ts";

/** The layers, lowest first: a feature imports values only from those before it. The core calls their hooks in this order. */
export const features: readonly Feature[] = [
  volumes,
  addresses,
  datasets,
  syncVolumes,
  artifacts,
  containers,
  owners,
  configuration,
  replicaSets,
  escapes,
  rollouts,
  proxy,
  firewall,
  health,
  repairs,
  dns,
  maintenance,
  memory,
  mesh,
  diagnosis,
  incidents,
  readiness,
  adoption,
  apply,
  fleet,
];

export const order: Order = {
  controllers: [
    // What the others build on
    "renewals",
    "placer",
    "fencing",
    "reachability",
    "plannedMoves",
    "drains",
    "replicaSets",
    // Failures and health
    "failures",
    "failovers",
    "healthChecks",
    "crashes",
    "restarts",
    "remedies",
    // Data
    "backups",
    "copies",
    "stoppedBackups",
    "snapshotCosts",
    "walArchives",
    "escapes",
    "standbys",
    "roles",
    "departures",
    "dataWatch",
    "localState",
    "firstStarts",
    "storages",
    "dataReturn",
    "syncVolumes",
    // Deployment and maintenance
    "rollouts",
    "datasets",
    "reboots",
    "maintenanceMode",
    "artifacts",
    "uploads",
    "publicAddresses",
    "upstreams",
    "verifier",
    "volumes",
    // Lost machines and members
    "takeovers",
    "capacity",
    "memberKeys",
    "format",
    "removals",
    "removedMachines",
    // Independent of the others
    "outages",
    "firewalls",
    "publishedPorts",
    "sites",
    "applies",
    "repairs",
    "pools",
    "owners",
    "fileOwners",
    "readiness",
    "standbyCandidates",
    "memory",
    "meshFilters",
    "fenceReboots",
    "adoptedUnits",
  ],
  options: [
    "Exclusive",
    "MinHealthyTime",
    "Access",
    "After",
    "Data",
    "Address",
    "Port",
    "Role",
    "Restore",
    "OnFailure",
    "HealthCheck",
    "PrimaryHook",
    "Artifact",
    "PinnedImage",
    "Upstream",
    "AddressHook",
    "Sticky",
  ],
};
