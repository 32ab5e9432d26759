import type { Feature } from "../../core/feature.ts";

/** Names for running units. */
export const dns: Feature = {
  name: "dns",
  scripts: () => import("./scripts.ts"),
};
