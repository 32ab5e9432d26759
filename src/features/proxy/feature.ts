import type { Feature } from "../../core/feature.ts";

/** Routes and upstreams for reverse proxies. */
export const proxy: Feature = {
  name: "proxy",
  options: () => import("./options.ts"),
  state: () => import("./state.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  requests: () => import("./requests.ts"),
};
