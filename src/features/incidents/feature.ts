import type { Feature } from "../../core/feature.ts";

/** When the outage of a service ends, and what the webhook has been told. */
export const incidents: Feature = {
  name: "incidents",
  state: () => import("./state.ts"),
  controller: () => import("./controller.ts"),
};
