// Users keep their units or Compose projects in a directory, often under version control. `flotillactl apply` makes the
// cluster match it, `diff` shows what differs, and `export` writes such a directory. Most of the work happens in the
// client: start at commands/apply.ts, and commands/plan.ts.

import type { Feature } from "../../core/feature.ts";

/** Deployment of a directory of units, with dry runs and drift detection. */
export const apply: Feature = {
  name: "apply",
  state: () => import("./state.ts"),
  controller: () => import("./controller.ts"),
  routes: () => import("./routes/hooks.ts"),
  commands: [
    {
      name: "apply",
      group: "units",
      before: "start",
      summary: "deploy a Compose project or a directory of units",
      success:
        "the cluster has the directory's definitions, and the changed units have started or stopped as with start and stop",
      examples: ["units.d --dry-run", "units.d", "units.d --prune --yes"],
      roles: ["options", "state"],
      load: () => import("./commands/apply.ts"),
    },
    {
      name: "diff",
      group: "units",
      before: "start",
      summary: "show pending changes and configuration drift",
      examples: ["units.d"],
      roles: ["options", "state"],
      load: () => import("./commands/diff.ts"),
    },
    {
      name: "export",
      group: "units",
      before: "start",
      summary: "write the cluster's units to a directory for apply",
      success: "the directory is complete, with secrets only if requested",
      examples: ["units.d", "units.d --secrets"],
      roles: ["options", "state"],
      load: () => import("./commands/export.ts"),
    },
  ],
};
