// A mount unit can give a service storage that several machines reach, such as a cloud disk or an NFS export. This
// feature makes such storage safe to fail over: a driver attaches it to one machine at a time, and a shared directory
// is verified to be the same everywhere. options.ts reads the mount's options, and state.ts lists what the cluster
// records.

import type { Feature } from "../../core/feature.ts";

/** Storage that moves between machines: volume drivers, replicated volumes and shared directories. */
export const volumes: Feature = {
  name: "volumes",
  requests: () => import("./requests.ts"),
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller/hooks.ts"),
  options: () => import("./options.ts"),
  decisions: () => import("./decisions.ts"),
  state: () => import("./state.ts"),
  routes: () => import("./routes/hooks.ts"),
  commands: [
    {
      name: "list-volumes",
      group: "monitoring",
      summary: "list volumes with their access mode, owner and state",
      examples: [""],
      load: () => import("./commands/list-volumes.ts"),
    },
    {
      name: "volume",
      group: "data",
      summary: "manage volumes that are attached by a driver",
      success: { release: "the volume will be detached from its owner before its next use" },
      examples: ["release db-data --confirm-dead"],
      load: () => import("./commands/volume.ts"),
    },
  ],
};
