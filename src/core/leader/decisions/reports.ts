import type { Command } from "../../cluster/command.ts";
import type { ClusterMember } from "../../raft/consensus.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "./situation.ts";

/** Records the memory and CPUs that a machine reports, so that every leader ranks machines alike. */
export function decideCapacity({ view, machines }: Situation, id: string): Verdict<Command> {
  const record = view.state.machines.get(id);
  const reported = machines.get(id)?.capacity;
  if (!record?.bootId || record.status !== "up" || !reported) return {};

  const { memoryBytes, cpus } = reported;
  if (record.capacity?.memoryBytes === memoryBytes && record.capacity.cpus === cpus) return {};

  const capacity = { memoryBytes, cpus };
  return { task: { kind: "capacity", machine: id, bootId: record.bootId, capacity } };
}

/**
 * Raises the format to the newest one that all members support. Learners count too, because a member stops at an entry of a newer
 * format.
 */
export function decideFormat(
  inForce: number,
  members: readonly Pick<ClusterMember, "announced">[],
): Verdict<Command> {
  const common = Math.min(...members.map(({ announced }) => announced?.formats.max ?? 0));
  return common > inForce ? { task: { kind: "raise-format", to: common } } : {};
}
