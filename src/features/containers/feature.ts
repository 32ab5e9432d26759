import type { Feature } from "../../core/feature.ts";

/** Podman containers, from Quadlet files. */
export const containers: Feature = {
  name: "containers",
  routes: () => import("./routes.ts"),
};
