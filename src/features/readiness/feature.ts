import type { Feature } from "../../core/feature.ts";

/** `ready` and `why`: what the loss of a machine would do, and why a unit is where it is. */
export const readiness: Feature = {
  name: "readiness",
  scripts: () => import("./scripts/hooks.ts"),
  commands: {
    ready: () => import("./commands/ready.ts"),
    why: () => import("./commands/why.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
