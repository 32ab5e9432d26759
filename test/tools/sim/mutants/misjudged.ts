import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

const blindWorkstation = ["core/absence/workstation.ts", "answering.length > 0", "false"] as const;

/** Against the commands that an operator gives during an outage. */
export const misjudgedMutants: Readonly<Record<string, Mutant>> = {
  "rescue-despite-answer": ofScene(
    "misjudged-peer",
    edit(
      "28: a machine that answers the workstation is not given up",
      violations.twoWriters,
      blindWorkstation,
    ),
  ),
  "consent-despite-answer": ofScene(
    "hasty-consent",
    edit("28: nor are its data", violations.oldData, blindWorkstation),
  ),
  "worker-not-awaited": ofScene(
    "unknown-worker",
    edit("9: a restore waits for a machine that its snapshot did not know", violations.twoWriters, [
      "core/cluster/restore.ts",
      "awaitedMachines(state).length === 0 ||",
      "true ||",
    ]),
  ),
  "lost-machine-left-alone": ofScene(
    "misjudged-majority",
    edit("29: a rescued cluster stops the units on a lost machine that it reaches", violations.twoWriters, [
      "core/cluster/restore.ts",
      "fence: null, adoptedFrom: restored.from",
      "fence: null",
    ]),
  ),
  "late-worker-left-alone": ofScene(
    "forgotten-worker",
    edit("29: a machine of the former cluster is adopted when it is enrolled", violations.twoWriters, [
      "core/cluster/restore.ts",
      'return status === "enrolled" ||',
      "return",
    ]),
  ),
  "brief-leader-counts": ofScene(
    "brief-first-leader",
    edit("an outage lasts until a leader has recorded it", violations.oldData, [
      "core/raft/ready.ts",
      "core.commandTerm === core.node.raft.term",
      "true",
    ]),
  ),
};
