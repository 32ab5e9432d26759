// Implements `Consensus` (consensus.ts) on top of a running member. Each call hands its work to the member's loop, and
// resolves when the engine has the result.

import type { Consensus } from "./consensus.ts";
import { Entry, roleOf } from "./engine.ts";
import type { Loop } from "./loop.ts";
import { additionOf, healthOf, promotionOf, removalOf, successor, transferFailed } from "./member-changes.ts";
import { notLeader } from "./proposals.ts";
import { type Core, recordLeaderInOffice } from "./ready.ts";

/**
 * The context of a heartbeat that fills a jumbo frame, to reveal paths that drop large packets. Followers of every release return
 * the context, so the reply is as large. No read has this context (reads.ts), so the replies confirm none.
 */
const PADDING = " ".repeat(9_000);

/** The member in the form that the rest of flotillad uses. */
export function consensusOf(core: Core, loop: Loop, close: () => Promise<void>): Consensus {
  const { node, proposals, reads, roles, membership } = core;
  const { id } = node.raft;

  /** Queues something for the engine, and starts a turn. */
  const queue = <T>(add: () => Promise<T>): Promise<T> => {
    if (core.stopped) return Promise.reject(core.stopped);

    const done = add();
    loop.wake();
    return done;
  };

  const change = async (make: () => Entry | undefined) => {
    // Wrapped in an object, so that nobody waits for the change within the turn that carries it out.
    const { done } = await loop.ask(() => {
      if (roleOf(node) !== "leader") throw notLeader(node.raft.lead);
      const entry = make();
      return { done: entry && proposals.add(entry) };
    });

    await done;
  };

  const transferLeadership = async (to?: string) => {
    // The request may be repeated, because the answer got lost with the former leader.
    if (to === id && roleOf(node) === "leader") return;

    const next = await loop.ask(() => {
      const chosen = successor(core, to);
      node.transferLeader(chosen);
      return chosen;
    });

    await untilLeader(core, next);
  };

  return {
    id,
    status: () => ({
      ...roles.current(),
      commit: node.raft.raftLog.committed,
      applied: core.applied,
      voters: membership.confState().voters,
      learners: membership.confState().learners,
    }),
    members: () => membership.members(),
    health: (member) => healthOf(core, member),
    propose: (data) => queue(() => proposals.add(new Entry({ data }))),
    currentAtMs: () => core.currentAtMs,
    ledAtMs: () => core.ledAtMs,
    confirmedUntil: core.formerLeaders.confirmedUntil,
    confirmLeadership: async () => {
      const askedAtMs = core.clock.now();
      const confirmed = await queue(() => reads.ask());
      recordLeaderInOffice(core, askedAtMs);
      core.formerLeaders.recordConfirmation();

      return confirmed;
    },
    probePaths: () =>
      loop.ask(() => {
        if (roleOf(node) === "leader") node.raft.bcastHeartbeatWithCtx(PADDING);
      }),
    onRole: (listener) => {
      roles.listen(listener);
    },
    onMembers: membership.listen,
    addLearner: (learner, address) => change(() => additionOf(core, learner, address)),
    promote: (learner) => change(() => promotionOf(core, learner)),
    remove: async (member) => {
      if (member !== id) return change(() => removalOf(core, member));

      // This only checks the removal: `removalOf` throws if it is not allowed.
      await loop.ask(() => removalOf(core, id));

      // If the leader removed itself, the others would have to wait for an election. So it hands over, and rejects the request,
      // which the caller repeats at the new leader.
      await transferLeadership();
      throw notLeader(roles.current().leader ?? "");
    },
    checkRemoval: async (member) => {
      await loop.ask(() => {
        if (roleOf(node) !== "leader") throw notLeader(node.raft.lead);
        return removalOf(core, member);
      });
    },
    transferLeadership,
    close,
  };
}

/** Resolves when `next` leads. Rejects when another member leads, or after the time in which the engine gives up. */
function untilLeader({ roles, node, clock, absentMs }: Core, next: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = roles.listen(({ leader }) => {
      if (leader === undefined || leader === node.raft.id) return;

      end();
      if (leader === next) resolve();
      else reject(transferFailed(`${leader} became the leader`));
    });

    const cancel = clock.after(absentMs, () => {
      end();
      reject(transferFailed(`${next} did not become the leader in time`));
    });

    const end = () => {
      stop();
      cancel();
    };
  });
}
