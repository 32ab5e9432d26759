import type { Feature } from "../core/feature.ts";

/** What exists only for fleet and for earlier releases. */
export const compat: Feature = {
  name: "compat",
  routes: () => import("./fleet/routes.ts"),
  state: () => import("./state/hooks.ts"),
};
