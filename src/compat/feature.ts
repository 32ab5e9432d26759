// Programs that were written for CoreOS fleet, and data that earlier releases of Flotilla stored, must keep working.
// This last layer serves fleet's API (fleet/routes.ts) and its remaining commands, and converts what the core would
// otherwise have to know about old formats (state.ts).

import type { Feature } from "../core/feature.ts";

/** fleet's interfaces, and conversions for earlier releases. */
export const compat: Feature = {
  name: "compat",
  routes: () => import("./fleet/routes.ts"),
  state: () => import("./state.ts"),
  commands: [
    {
      name: "fd-forward",
      group: "tools",
      before: "version",
      summary: "connect stdin and stdout to a Unix socket (for --tunnel)",
      examples: ["/run/flotillad/api.sock"],
      isEndless: true,
      isLocal: true,
      load: () => import("./commands/fd-forward.ts"),
    },
    {
      extends: "backup",
      success: { upgrade: "the faulty units are replaced, and the restarted services run" },
      examples: ["upgrade --dry-run", "upgrade db.service"],
      roles: ["options"],
      load: () => import("./commands/backup-upgrade.ts"),
    },
  ],
};
