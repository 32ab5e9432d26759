import type { Feature } from "../../core/feature.ts";

/** Data on local disks: `Data=`, backups, standbys and the rules against data loss. */
export const datasets: Feature = {
  name: "datasets",
  requests: () => import("./requests/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  commands: {
    backup: () => import("./commands/backup.ts"),
    data: () => import("./commands/data.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
