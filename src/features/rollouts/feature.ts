import type { Feature } from "../../core/feature.ts";

/** Revisions of units, their verification, rolling updates and rollbacks. */
export const rollouts: Feature = {
  name: "rollouts",
  requests: () => import("./requests/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  commands: {
    rollback: () => import("./commands/rollback.ts"),
    rollout: () => import("./commands/rollout.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
