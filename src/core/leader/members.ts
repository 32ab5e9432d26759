// The leader's duties that concern the members themselves. It extends the leases before a planned stop or a change of
// leader, records the members' SSH keys, and raises the format of the state once all members are upgraded.

import { isDeepStrictEqual } from "node:util";
import { describeError } from "../../util/error.ts";
import { type MemberKeys, revokedSshKeys } from "../cluster/credentials.ts";
import { floorFormat } from "../format.ts";
import type { Consensus } from "../raft/consensus.ts";
import type { LeaderContext, LeaderOptions } from "./context.ts";
import { decideFormat } from "./decisions/reports.ts";
import type { Leader } from "./leader.ts";
import type { Renewals } from "./machines/renewals.ts";
import { createPropose, proposeUntilTaken, resultOf } from "./propose.ts";
import { agreeOn, createQueue, type LeaderComponent } from "./queue.ts";

/** Length of leases during a handover, in milliseconds: the next leader needs time to reach all machines, also busy ones. */
const handoverMs = (ttlMs: number): number => Math.max(10_000, 3 * ttlMs);

/** Planned stops and transfers of leadership, which must not interrupt exclusive units. */
export interface Handover {
  /** Grants all machines a lease of this length before the only member stops. Resolves with the number that accepted it. */
  pause(termMs: number): Promise<number>;
  /** Makes another member the leader: without `to`, the one whose log is newest. Rejects as `transferLeadership` does. */
  handOver(to?: string): Promise<void>;
}

export function createHandover(context: LeaderContext, consensus: Consensus, renewals: Renewals): Handover {
  return {
    pause: (termMs) => {
      renewals.end();
      return pauseLeases(context, termMs);
    },
    handOver: async (to) => {
      const resume = renewals.pause();
      try {
        await pauseLeases(context, handoverMs(context.view.state.lease.ttlMs));
        await consensus.transferLeadership(to);
      } finally {
        resume();
      }
    },
  };
}

/**
 * Gives all machines a lease that outlasts a planned stop of the only member, or a change of leaders (lease.md, rule 6). The
 * clock readings come first, then the members agree on the duration, then the machines get it. Nothing else may renew leases
 * meanwhile. Resolves with the number of machines that have acknowledged it.
 */
export async function pauseLeases({ propose, controllers }: LeaderContext, termMs: number): Promise<number> {
  const leases = [...controllers.values()].map(({ lease }) => lease);
  await Promise.all(leases.map((lease) => lease.idle()));

  const sends = leases.flatMap((lease) => lease.prepare(termMs) ?? []);
  if (sends.length === 0) return 0;

  resultOf(await propose({ kind: "pause", termMs }));
  const sent = await Promise.all(sends.map((send) => send()));
  return sent.filter((isAcknowledged) => isAcknowledged).length;
}

/** Records the keys of members, and removes revoked keys from all machines. */
export function followMemberKeys(context: Leader): LeaderComponent {
  const { view, log, controllers, consensus } = context;

  /** The keys that this leader has removed from each machine. */
  const removed = new Map<string, string>();

  const recordKeys = (): void => {
    for (const { id, announced } of consensus.members()) {
      const { certificate = null, sshKey = null } = announced ?? {};
      const keys: MemberKeys = { certificate, sshKey };
      const isKnown = isDeepStrictEqual(view.state.memberKeys.get(id)?.at(-1), keys);
      if (isKnown || (certificate === null && sshKey === null)) continue;

      proposeUntilTaken(context, { kind: "member-keys", member: id, keys }).catch((error) =>
        log("info", `could not record the keys of member ${id}: ${describeError(error)}`),
      );
    }
  };

  const removals = createQueue(context, {
    decide: (machine) => {
      const keys = revokedSshKeys(view.state);
      const link = controllers.get(machine)?.link;
      return link && keys.join("\n") !== (removed.get(machine) ?? "") ? { task: { link, keys } } : {};
    },
    perform: async (machine, { link, keys }) => {
      const count = await link.dropKeys(keys);
      removed.set(machine, keys.join("\n"));
      if (count > 0) log("notice", "deleted the SSH keys of removed members", { machine });
    },
    onProblem: (machine) => {
      const reason = removals.problem(machine);
      log("warning", `could not delete the SSH keys of removed members: ${reason}`, { machine });
    },
  });

  const stopListening = consensus.onMembers(recordKeys);
  recordKeys();

  return {
    look: (machines) => {
      recordKeys();
      removals.look(machines);
    },
    end: () => {
      stopListening();
      removals.end();
    },
  };
}

/**
 * Raises the format of an old data directory to the floor, before a leader begins its work. It does not wait for absent members:
 * one that lacks the format cannot join anyway. Resolves without a change once `isLeading` is false.
 */
export async function raiseToFloor(
  { consensus, replica, clock, epoch }: Pick<LeaderOptions, "consensus" | "replica" | "clock" | "epoch">,
  isLeading: () => boolean,
): Promise<void> {
  if (replica.state.format >= floorFormat) return;

  const propose = createPropose(consensus, replica.state, clock, epoch);
  const answer = await proposeUntilTaken(
    { clock, propose },
    { kind: "raise-format", to: floorFormat },
    isLeading,
  );
  if (isLeading()) resultOf(answer);
}

/** Raises the format of the replicated state when all members understand a newer one. */
export function followFormat(leader: Leader): LeaderComponent {
  const decide = () => decideFormat(leader.view.state.format, leader.consensus.members());
  const queue = createQueue(leader, agreeOn(leader, decide));
  return { look: () => queue.look(["format"]), end: queue.end };
}
