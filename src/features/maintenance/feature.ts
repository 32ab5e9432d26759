import type { Feature } from "../../core/feature.ts";

/** Drains, reboots, rebalancing and maintenance windows. */
export const maintenance: Feature = {
  name: "maintenance",
  requests: () => import("./requests/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  commands: {
    maintenance: () => import("./commands/maintenance.ts"),
    rebalance: () => import("./commands/rebalance.ts"),
  },
  routes: () => import("./routes/hooks.ts"),
};
