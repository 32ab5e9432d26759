// As features.ts, with the roles that a leader needs.
import "./features.ts";
import { loadRoles } from "../src/core/feature.ts";

await loadRoles("scripts", "requests", "controller");
