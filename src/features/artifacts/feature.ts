import type { Feature } from "../../core/feature.ts";

/** Programs and archives that are copied to the machines before a unit starts. */
export const artifacts: Feature = {
  name: "artifacts",
  requests: () => import("./requests.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options.ts"),
  routes: () => import("./routes.ts"),
};
