import type { Feature } from "../../core/feature.ts";

/** Replicated services with one primary, and its election. */
export const replicaSets: Feature = {
  name: "replica-sets",
  requests: () => import("./requests.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  options: () => import("./options.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  routes: () => import("./routes/hooks.ts"),
  commands: [
    {
      name: "switchover",
      group: "data",
      before: "backup",
      summary: "promote another instance of a replica set",
      examples: ["db@.service", "db@.service m2", "db@3.service --accept-data-loss"],
      load: () => import("./commands/switchover.ts"),
    },
  ],
};
