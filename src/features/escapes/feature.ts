import type { Feature } from "../../core/feature.ts";

/** Processes that use the data or ports of an exclusive unit from outside its cgroup. */
export const escapes: Feature = {
  name: "escapes",
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
};
