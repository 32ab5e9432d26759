import "../../member-features.ts";
import type { Replica } from "../../../src/core/cluster/apply.ts";
import { type Leader, lead } from "../../../src/core/leader/leader.ts";
import { raiseToFloor } from "../../../src/core/leader/members.ts";
import type { Consensus } from "../../../src/core/raft/consensus.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { silentLog } from "../../../src/util/log.ts";

/** Lets a real member do the leader's work while it leads; it reaches neither a machine nor a device. */
export function workWhenElected(
  consensus: Consensus,
  replica: Replica,
  onChange: (leader: Leader | undefined) => void,
): void {
  let leader: Leader | undefined;
  consensus.onRole(async ({ role, term }) => {
    leader?.end();
    leader = undefined;
    onChange(leader);

    if (role !== "leader" || (await consensus.confirmLeadership().catch(() => ({ term: 0 }))).term !== term) {
      return;
    }

    const connect = () => Promise.reject(new Error("there is no machine"));
    const operate = () => Promise.reject(new Error("there is no device"));
    const options = { consensus, replica, epoch: term, clock: systemClock, random: Math.random };
    const work = { log: silentLog, clockRatePpm: 1_500, connect, operate, reach: async () => ({}) };

    await raiseToFloor(options, () => consensus.status().term === term);
    leader = lead({ ...options, ...work });
    onChange(leader);
  });
}
