// Programs that were written for CoreOS fleet must keep working. This feature serves fleet's API (routes/hooks.ts), and
// has what only fleetctl's callers need of the client: its flags, its tunnel, and its answer for an unknown unit.

import type { Feature } from "../../core/feature.ts";

/** fleet's API and client. */
export const fleet: Feature = {
  name: "fleet",
  routes: () => import("./routes/hooks.ts"),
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
  ],
};
