import type { Feature } from "../../core/feature.ts";

/** Virtual IP addresses that move with a unit. */
export const addresses: Feature = {
  name: "addresses",
  scripts: () => import("./scripts.ts"),
  requests: () => import("./requests.ts"),
  options: () => import("./options.ts"),
  decisions: () => import("./decisions.ts"),
};
