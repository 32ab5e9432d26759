import type { Feature } from "../../core/feature.ts";

/** Replicated services with one primary, and its election. */
export const replicaSets: Feature = {
  name: "replica-sets",
  requests: () => import("./requests/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  commands: {
    switchover: () => import("./commands/switchover.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
