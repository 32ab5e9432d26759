// A new definition of a unit may not work. The cluster keeps the earlier revisions, verifies each new one, and rolls it
// back if it fails. A rollout applies a change to one instance or machine at a time. docs/internals/architecture.md
// follows a request through this feature's files.

import type { Feature } from "../../core/feature.ts";

/** Revisions of units, their verification, rolling updates and rollbacks. */
export const rollouts: Feature = {
  name: "rollouts",
  options: () => import("./options.ts"),
  state: () => import("./state/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
  requests: () => import("./requests.ts"),
  routes: () => import("./routes/hooks.ts"),
  commands: [
    {
      name: "rollback",
      group: "units",
      before: "scale",
      summary: "roll a unit back to an earlier revision",
      success: "the units have the earlier revision, and those that ran have started with it",
      examples: ["web.service --dry-run", "web.service", "web.service 3", "web@.service", "shop --data"],
      isDestructive: true,
      load: () => import("./commands/rollback.ts"),
    },
    {
      name: "rollout",
      group: "units",
      before: "scale",
      summary: "show or cancel rolling updates",
      success: { cancel: "the rollout has ended, and a first cancel has restored the definitions" },
      examples: ["status", "status web@.service --wait", "cancel web@.service"],
      load: () => import("./commands/rollout.ts"),
    },
  ],
};
