import { compat } from "../compat/feature.ts";
import type { Feature } from "../core/feature.ts";
import { addresses } from "./addresses/feature.ts";
import { apply } from "./apply/feature.ts";
import { artifacts } from "./artifacts/feature.ts";
import { containers } from "./containers/feature.ts";
import { datasets } from "./datasets/feature.ts";
import { dns } from "./dns/feature.ts";
import { escapes } from "./escapes/feature.ts";
import { health } from "./health/feature.ts";
import { maintenance } from "./maintenance/feature.ts";
import { proxy } from "./proxy/feature.ts";
import { readiness } from "./readiness/feature.ts";
import { replicaSets } from "./replica-sets/feature.ts";
import { rollouts } from "./rollouts/feature.ts";
import { volumes } from "./volumes/feature.ts";

/** The core calls the hooks of the features in this order. */
export const features: readonly Feature[] = [
  volumes,
  addresses,
  health,
  datasets,
  replicaSets,
  containers,
  artifacts,
  escapes,
  rollouts,
  proxy,
  dns,
  maintenance,
  readiness,
  apply,
  compat,
];
