import type { Feature } from "../../core/feature.ts";

/** DataStandby=sync: a dataset on a volume that the kernel mirrors between two machines. */
export const syncVolumes: Feature = {
  name: "sync-volumes",
  state: () => import("./state.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller/hooks.ts"),
  requests: () => import("./requests.ts"),
};
