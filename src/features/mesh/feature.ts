// Bootstrap builds the mesh and its filter (bootstrap/mesh/), and neither needs the leader. But a filter can vanish, or cut a link
// between two machines that both still answer the leader. The leader therefore inspects it on each machine, and reports such faults.

import type { Feature } from "../../core/feature.ts";

/** Reports a filter of the mesh that is missing, or that blocks a peer. */
export const mesh: Feature = {
  name: "mesh",
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
};
