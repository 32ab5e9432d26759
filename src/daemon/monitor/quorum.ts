// What a member knows about quorum by itself.

import { noQuorum } from "../../api/contract/member-problems.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import { nameOf } from "../../core/raft/identity.ts";
import type { Clock } from "../../util/clock.ts";
import type { Log } from "../../util/log.ts";
import type { Observation } from "./incidents.ts";
import { memberAlone } from "./subjects.ts";

/** After a planned reboot or an upgrade, a member needs some time to hear from the leader. */
const STARTUP_MS = 15_000;

/** Longer than an election. */
const WARN_AFTER_MS = 3_000;

/** Keeps the warning among the last lines of the journal. */
const WARN_EVERY_MS = 60_000;

/** Returns a function that tells whether quorum is lost. */
function watchQuorum(consensus: Consensus, clock: Clock): () => boolean {
  const startedMs = clock.now();
  let hasSeenLeader = false;
  return () => {
    const { leader, voters } = consensus.status();
    hasSeenLeader ||= leader !== undefined;

    // A new member has no leader until it has been added to the cluster.
    return (
      leader === undefined &&
      voters.includes(consensus.id) &&
      (hasSeenLeader || clock.now() - startedMs >= STARTUP_MS)
    );
  };
}

export function createQuorumObserver(consensus: Consensus, clock: Clock): (ttlMs: number) => Observation {
  const isLost = watchQuorum(consensus, clock);
  return (ttlMs) => {
    const { leader } = consensus.status();
    const [nowMs, wallMs] = [clock.now(), clock.wall()];

    const problems = isLost()
      ? [{ ...noQuorum, summary: `member ${consensus.id} is cut off, and reaches no leader` }]
      : [];

    const heardMs = consensus.currentAtMs();
    const subjects = memberAlone(leader !== undefined, heardMs && wallMs - (nowMs - heardMs));
    return { subjects, problems, events: [], nowMs, wallMs, ttlMs };
  };
}

/** Returns a function that logs the loss and the return of quorum. Call it every few seconds. */
export function createQuorumLog(consensus: Consensus, clock: Clock, log: Log): () => void {
  const isLost = watchQuorum(consensus, clock);
  let dueMs: number | undefined;
  let hasWarned = false;

  return () => {
    const nowMs = clock.now();
    const { leader, voters } = consensus.status();
    if (!isLost()) {
      if (hasWarned && leader) log("notice", `quorum is restored: the leader is ${nameOf(leader)}`);
      dueMs = undefined;
      hasWarned = false;
      return;
    }

    dueMs ??= nowMs + WARN_AFTER_MS;
    if (nowMs < dueMs) return;

    dueMs = nowMs + WARN_EVERY_MS;
    hasWarned = true;

    const majority = `${Math.floor(voters.length / 2) + 1} of the members ${voters.map(nameOf).join(", ")}`;
    log(
      "warning",
      `no quorum: this member reaches no leader, and an election needs ${majority}. Without a leader, nothing fails over, and exclusive units stop if their leases end. Check flotillad and the network on the other members; see docs/guides/disaster-recovery.md`,
    );
  };
}
