// A database such as PostgreSQL can replicate itself, but something must choose its primary. A replica set is three
// instances with their own disks. The cluster promotes one of them through the unit's PrimaryHook=, and replaces it
// without losing an acknowledged write. Start at decisions/election.ts; docs/internals/replica-sets.md has the rules.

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
      success: "the instance is the primary, and those that were in sync are so again",
      examples: ["db@.service", "db@.service m2", "db@3.service --accept-data-loss"],
      load: () => import("./commands/switchover.ts"),
    },
  ],
};
