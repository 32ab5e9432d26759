import type { Feature } from "../../core/feature.ts";

/** Health checks, port checks and recovery from failures. */
export const health: Feature = {
  name: "health",
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
};
