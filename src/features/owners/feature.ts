// A service's user may have different numeric IDs on different machines, so its restored files could belong to someone
// else. This feature gives the local data to the accounts of the same names on the machine where it starts.
// decisions.ts says which services that concerns, and scripts/hooks.ts what runs on the machine.

import type { Feature } from "../../core/feature.ts";

/** Gives local data to their service's user, whose numeric IDs differ between machines. */
export const owners: Feature = {
  name: "owners",
  state: () => import("./state.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller.ts"),
};
