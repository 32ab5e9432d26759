import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

/** Against the return from an outage of the whole cluster. */
export const returnMutants: Readonly<Record<string, Mutant>> = {
  "first-back-wins": ofScene(
    "lockout",
    edit("a failover waits for a machine that is late from a common outage", violations.oldData, [
      "features/datasets/decisions/placement.ts",
      "mayFailOver && !awaitsReturn(view, unit)",
      "mayFailOver",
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
    edit("only a quorum can date the last renewal", violations.oldData, [
      "core/raft/former-leaders.ts",
      "Math.max(ownTime(), ...times)",
      "Math.min(ownTime(), ...times)",
    ]),
  ),
};
