import type { Feature } from "../../core/feature.ts";

/** Health checks, port checks and recovery from failures. */
export const health: Feature = {
  name: "health",
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  options: () => import("./options.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state.ts"),
};
