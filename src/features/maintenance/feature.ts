// Planned work on machines should interrupt services as little as possible. This feature drains a machine, reboots
// machines one at a time, rebalances their units, and has the commands of maintenance mode. Start at decisions.ts for
// reboots, and controller/drains.ts for drains.

import type { Feature } from "../../core/feature.ts";

/** Drains, reboots, rebalancing and maintenance windows. */
export const maintenance: Feature = {
  name: "maintenance",
  state: () => import("./state.ts"),
  decisions: () => import("./decisions.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller.ts"),
  requests: () => import("./requests.ts"),
  routes: () => import("./routes.ts"),
  commands: [
    {
      name: "rebalance",
      group: "units",
      before: "submit",
      summary: "spread units evenly across the machines",
      success: "every printed move has succeeded",
      examples: ["--dry-run", "--max-moves 3 --yes"],
      load: () => import("./commands/rebalance.ts"),
    },
    {
      name: "maintenance",
      group: "cluster",
      before: "token",
      summary: "suspend fencing and failover for a time",
      success: {
        on: "maintenance is on, and every machine has confirmed it",
        off: "maintenance is off; a warning names each machine that has not confirmed it",
      },
      examples: ["on --for 2h", "off", "status"],
      load: () => import("./commands/maintenance.ts"),
    },
    {
      extends: "machine",
      before: "confirm-dead",
      success: {
        drain: "only global units remain on the machine, and stopped ones without data that cannot move",
        undrain: "the drain or removal has ended",
        reboot: "every planned machine has rebooted; with --cancel, no further one will",
      },
      examples: [
        "drain m2",
        "undrain m2",
        "reboot --rolling --if-needed --dry-run",
        "reboot m1 m2",
        "reboot --status",
      ],
      roles: ["options"],
      load: () => import("./commands/machine.ts"),
    },
  ],
};
