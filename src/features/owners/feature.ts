import type { Feature } from "../../core/feature.ts";

/** Gives local data to their service's user, whose numeric IDs differ between machines. */
export const owners: Feature = {
  name: "owners",
  state: () => import("./state.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
};
