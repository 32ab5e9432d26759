import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

/** Against the patience with a machine that is late: after an outage of the whole cluster, and by rules 30 and 31 of lease.md. */
export const returnMutants: Readonly<Record<string, Mutant>> = {
  "first-back-wins": ofScene(
    "lockout",
    edit("a failover waits for a machine that is late from a common outage", violations.oldData, [
      "features/datasets/decisions/placement.ts",
      "mayFailOver && !awaitsReturn(view, unit)",
      "mayFailOver",
    ]),
  ),
  "stall-unnoticed": ofScene(
    "stalled-members",
    edit("a stalled leader first lets machines answer", /needless_failover/, [
      "core/leader/context.ts",
      "stall: stalls.latest(),",
      "",
    ]),
  ),
  "responding-machine-left": ofScene(
    "responding-machine",
    edit("a service with snapshots waits for a machine that responds", violations.oldData, [
      "features/datasets/decisions/placement.ts",
      "view.mayRespond?.(machine.id) === true",
      "false",
    ]),
  ),
  "outage-unrecorded": ofScene(
    "staggered-return",
    edit("the first leader after an outage awaits every machine", violations.oldData, [
      "core/cluster/returns.ts",
      "= [...machines.keys()];",
      "= [];",
    ]),
  ),
  "outage-counts-as-loss": ofScene(
    "no-return",
    edit("time without a lease loses no writes", /the wait is not explained/, [
      "core/cluster/returns.ts",
      "at < gap.until ? at : Infinity",
      "Infinity",
    ]),
  ),
  "outage-dated-alone": ofScene(
    "early-absence",
    edit(
      "only a quorum can date the last renewal",
      violations.oldData,
      ["core/raft/former-leaders.ts", "Math.max(ownTime(), ...times)", "Math.min(ownTime(), ...times)"],
      // The leader's recorded clock would make up for the error.
      [
        "core/cluster/returns.ts",
        "Math.max(renewedUntil ?? Infinity, ...ledUntil)",
        "renewedUntil ?? Infinity",
      ],
    ),
  ),
};
