// Assembles one Raft member from its parts: the log on disk (log-file.ts), the engine (engine.ts), the loop that drives
// it (loop.ts) and the transport. The rest of Flotilla uses the result only through the interface `Consensus`.

import type { Clock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { type Announcement, announce } from "./announcement.ts";
import type { Consensus, StateMachine } from "./consensus.ts";
import type { Disk } from "./disk.ts";
import {
  createEngine,
  defaultTiming,
  forgoLeader,
  resumeElection,
  SnapshotStatus,
  type Timing,
} from "./engine.ts";
import { trackFormerLeaders } from "./former-leaders.ts";
import { openLogFile } from "./log-file.ts";
import { type Loop, startLoop } from "./loop.ts";
import { consensusOf } from "./member-consensus.ts";
import { createMembership } from "./membership.ts";
import { createProposals } from "./proposals.ts";
import { createReads } from "./reads.ts";
import { type Core, currentSnapshot, recordLeaderInOffice } from "./ready.ts";
import { createRoles } from "./roles.ts";
import { expectNoStaleLog, isStaleLogNotice, recordStaleLog } from "./stale-log.ts";
import { createStorage } from "./storage.ts";
import type { Transport } from "./transport.ts";

export interface MemberOptions {
  readonly id: string;
  readonly disk: Disk;
  readonly transport: Transport;
  readonly stateMachine: StateMachine;
  readonly clock: Clock;
  /** 0 <= x < 1, for election timeouts. */
  readonly random: () => number;
  readonly log: Log;
  /** The member has stopped for good, after a failed write or an impossible state. The process must exit. */
  readonly onFatal: (error: FlotillaError) => void;
  /** This member was removed from the cluster, and has stopped. */
  readonly onRemoved: () => void;
  /** What `transport` announces about this member. By default this program's data. */
  readonly announced?: Announcement;
  /** These three come from a `ConfirmationLimit`. */
  readonly endedBy?: number | undefined;
  readonly beforeConfirming?: () => Promise<void>;
  readonly beforeRoutineSync?: () => Promise<void>;
  readonly timing?: Timing;
  /** A whole number that multiplies the election timeout. Heartbeats are frequent enough for any value, so members may disagree about it. */
  readonly slowdown?: () => number;
  /** The log is compacted after so many bytes. */
  readonly compactBytes?: number;
}

const defaultCompactBytes = 8 << 20;

/** Opens a member on its data directory and starts it. Throws "log-corrupt" when its log is damaged, or "log-stale". */
export async function openMember(options: MemberOptions): Promise<Consensus> {
  const { id, timing = defaultTiming, transport, onFatal } = options;
  await expectNoStaleLog(options.disk, id);
  const core = await openCore(options, timing);

  const close = async (error: FlotillaError) => {
    await loop.stop(error);
    await Promise.all([core.log.close(), transport.close()]);
  };

  const leave = () => {
    if (core.stopped) return;
    const removed = new FlotillaError("member-removed", `member ${id} was removed from the cluster`);
    close(removed).then(options.onRemoved, onFatal);
  };

  const fail = (error: FlotillaError): void => {
    if (error.code === "log-stale") {
      options.log("error", error.message);
      recordStaleLog(core, options.disk).then(() => onFatal(error), onFatal);
    } else {
      onFatal(error);
    }
  };

  const loop = startLoop(core, { ...options, onFatal: fail }, timing.tickMs);
  await listen(core, loop, leave);
  return consensusOf(core, loop, () => close(new FlotillaError("member-closed", "the member has shut down")));
}

async function openCore(options: MemberOptions, timing: Timing): Promise<Core> {
  const { id, disk, stateMachine, random, transport, clock, compactBytes = defaultCompactBytes } = options;
  const { log, saved, tornBytes } = await openLogFile(disk);
  if (tornBytes > 0) {
    options.log("notice", `discarded ${tornBytes} bytes of an incomplete write at the end of the Raft log`);
  }

  const membership = createMembership();
  membership.greeted(id, options.announced ?? announce());
  if (saved.snapshot) stateMachine.restore(membership.restore(saved.snapshot));

  const storage = createStorage(saved, () => currentSnapshot(core));
  const { slowdown = () => 1 } = options;
  const node = createEngine({ id, storage, timing, slowdown, random, log: options.log });

  const core: Core = {
    node,
    log,
    storage,
    membership,
    stateMachine,
    transport,
    proposals: createProposals(node),
    reads: createReads(node, random().toString(36).slice(2)),
    roles: createRoles(node),
    formerLeaders: trackFormerLeaders(clock, options.endedBy),
    beforeConfirming: options.beforeConfirming,
    beforeRoutineSync: options.beforeRoutineSync,
    clock,
    heardAt: new Map(),
    staleMembers: new Set(),
    currentAtMs: undefined,
    ledAtMs: undefined,
    commandTerm: saved.snapshot?.metadata.term ?? 0,
    get absentMs() {
      return 2 * node.raft.electionTimeout * timing.tickMs;
    },
    compactBytes,
    applied: saved.snapshot?.metadata.index ?? 0,
    unsavedState: undefined,
    stopped: undefined,
  };

  return core;
}

async function listen(core: Core, loop: Loop, leave: () => void): Promise<void> {
  const { node, membership, transport } = core;

  const report = (task: () => void) => {
    if (!core.stopped) void loop.ask(task);
  };

  await transport.open({
    greeted: membership.greeted,
    isRemoved: membership.isRemoved,
    receive: (message) => {
      if (membership.isRemoved(message.from)) return false;

      if (isStaleLogNotice(message)) {
        core.staleMembers.add(message.from);
        core.heardAt.delete(message.from);
        return true;
      }

      core.staleMembers.delete(message.from);
      core.heardAt.set(message.from, core.clock.now());
      if (message.from === node.raft.lead) recordLeaderInOffice(core, core.clock.now());
      core.formerLeaders.received(message);
      loop.receive(message);

      return true;
    },
    gone: (id) => report(() => forgoLeader(node, id)),
    connected: () => report(() => resumeElection(node)),
    unreachable: (id) => report(() => node.reportUnreachable(id)),
    snapshotSent: (id, isSent) => {
      const { SnapshotFinish, SnapshotFailure } = SnapshotStatus;
      report(() => node.reportSnapshot(id, isSent ? SnapshotFinish : SnapshotFailure));
    },
    removed: leave,
  });

  transport.setPeers(membership.addresses());

  // No other member could lead, so there is no need to wait for an election.
  report(() => {
    if (node.raft.prs.isSingleton() && node.raft.promotable()) node.campaign();
  });
}
