// A fence kills the processes in an exclusive unit's cgroup. A process that has left it, for example through a
// container daemon, could keep writing after a failover. The leader looks for processes outside the cgroup that use the
// unit's directories or ports, and reports them. decisions.ts says what to look for, and controller/ when.

import type { Feature } from "../../core/feature.ts";

/** Processes that use the data or ports of an exclusive unit from outside its cgroup. */
export const escapes: Feature = {
  name: "escapes",
  scripts: () => import("./scripts.ts"),
  controller: () => import("./controller/hooks.ts"),
};
