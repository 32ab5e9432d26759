// A machine often runs a service from a distribution's package before the cluster does, and may do so again afterwards.
// This feature takes such a unit from the machines (commands/packaged-units.ts), keeps the package's own from starting
// anywhere (controller.ts), and hands a service back to its machine (requests.ts).
//
// The cluster stores nothing about an adoption but a last line in the unit (core/unit/packaged.ts). scripts/block.sh gives
// the package's unit a condition that is never met. The cluster's drop-in has the same name in a directory of higher
// priority, so the condition lapses exactly while that is loaded.

import type { Feature } from "../../core/feature.ts";

/** Adoption of packaged services, and the return of a service to plain systemd. */
export const adoption: Feature = {
  name: "adoption",
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
  routes: () => import("./routes.ts"),
};
