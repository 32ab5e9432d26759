import type { Feature } from "../../core/feature.ts";

/** Virtual IP addresses that move with a unit. */
export const addresses: Feature = {
  name: "addresses",
  scripts: () => import("./scripts/hooks.ts"),
  requests: () => import("./requests/hooks.ts"),
  options: () => import("./options/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
};
