import type { Feature } from "../../core/feature.ts";

/** Storage that moves between machines: volume drivers, replicated volumes and shared directories. */
export const volumes: Feature = {
  name: "volumes",
  requests: () => import("./requests/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  commands: {
    "list-volumes": () => import("./commands/list-volumes.ts"),
    volume: () => import("./commands/volume.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
