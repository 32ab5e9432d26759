import type { Feature } from "../../core/feature.ts";

/** Routes and upstreams for reverse proxies. */
export const proxy: Feature = {
  name: "proxy",
  scripts: () => import("./scripts/hooks.ts"),
  requests: () => import("./requests/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options/hooks.ts"),
};
