// Enables all features, and loads the roles that need no leader. A test imports this file for that effect.
import { enableFeatures, loadRoles } from "../src/core/feature.ts";
import { features, order } from "../src/features/list.ts";

enableFeatures(features, order);
await loadRoles("options", "state", "decisions");
