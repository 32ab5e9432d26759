import type { Feature } from "../core/feature.ts";

/** The wording of events that earlier formats store. */
export const compat: Feature = {
  name: "compat",
  state: () => import("./state.ts"),
};
