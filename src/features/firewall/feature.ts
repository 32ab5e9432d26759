// Nothing is to be open that the user did not open. Each machine therefore separates the networks of projects, and admits only
// the cluster's machines to routed ports. It also lets proxies and replicas reach containers whose ports are not published.
// decisions/ derives the rules, controller.ts sends them to the machines, and scripts/firewall.sh keeps them in place there.

import type { Feature } from "../../core/feature.ts";

/** The packet filter rules of containers and of routed services. */
export const firewall: Feature = {
  name: "firewall",
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
};
