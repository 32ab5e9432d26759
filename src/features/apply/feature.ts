import type { Feature } from "../../core/feature.ts";

/** Deployment of a directory of units, with dry runs and drift detection. */
export const apply: Feature = {
  name: "apply",
  commands: {
    apply: () => import("./commands/apply.ts"),
    diff: () => import("./commands/diff.ts"),
    export: () => import("./commands/export.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
