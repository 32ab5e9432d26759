import type { Feature } from "../../core/feature.ts";

/** Podman containers, from Quadlet files. */
export const containers: Feature = {
  name: "containers",
  options: () => import("./options.ts"),
  state: () => import("./state.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  routes: () => import("./routes.ts"),
  commands: [
    { extends: "data", examples: ["import shop --from m1"], load: () => import("./commands/data.ts") },
  ],
};
