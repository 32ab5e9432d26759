import type { Command } from "../../cluster/command.ts";
import type { ClusterMember } from "../../raft/consensus.ts";
import type { Verdict } from "../queue.ts";

/** Puts the newest format in force that all members understand, also learners: a member stops at an entry of a newer one. */
export function decideFormat(
  inForce: number,
  members: readonly Pick<ClusterMember, "announced">[],
): Verdict<Command> {
  const common = Math.min(...members.map(({ announced }) => announced?.formats.max ?? 0));
  return common > inForce ? { task: { kind: "raise-format", to: common } } : {};
}
