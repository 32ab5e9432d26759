// A container checks before its start that the services on which it depends are active, because a host without a cluster has nothing
// else to do that. In a cluster the leader decides, and may let a container start without one; see ../decisions/hooks.ts.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";

const CHECK = /^ExecStartPre=\S+ \S+\.prepare\.sh expect_active (\S+)\n/gm;

/** The check of a job stays unless that was stopped alone, because systemd also restarts both, along with the project's unit. */
export function withoutWaivedChecks({ state, catalog }: View, record: UnitRecord): UnitRecord {
  const isNeeded = (other: string): boolean =>
    catalog.get(other)?.isOneshot === true &&
    (record.desired !== "launched" || state.units.get(other)?.desired === "launched");

  return { ...record, text: record.text.replace(CHECK, (line, other) => (isNeeded(other) ? line : "")) };
}
