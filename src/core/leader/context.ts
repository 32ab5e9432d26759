// What every controller of a leader is given: the view of the cluster, the clock, the means to propose a command, and
// the controllers of the machines. A context lasts for one Raft term. leader.ts creates the controllers with it.

import type { Clock } from "../../util/clock.ts";
import type { Log } from "../../util/log.ts";
import type { Replica } from "../cluster/apply.ts";
import { isObeying } from "../cluster/machines.ts";
import type { ClusterState, MachineRecord } from "../cluster/state.ts";
import type { ClockErrors } from "../lease/bound.ts";
import type { MachineLink, Registration } from "../machine/link.ts";
import type { ReachReport } from "../machine/probes/ssh-port.ts";
import { hostOf } from "../raft/address.ts";
import type { ClusterMember, Consensus } from "../raft/consensus.ts";
import { leadershipLost } from "../raft/proposals.ts";
import type { View } from "../schedule/view.ts";
import type { Situation } from "./decisions/situation.ts";
import type { Operate } from "./fencing.ts";
import type { MachineController } from "./machines/controller.ts";
import { createFirstRound, type FirstRound } from "./machines/first-round.ts";
import { createSetupQueue, type SetupQueue } from "./machines/setup-queue.ts";
import { createPropose, type Propose } from "./propose.ts";
import { askMembers } from "./reachability.ts";
import { createStallDetector } from "./stalls.ts";
import type { StartOrder } from "./start-order.ts";

/** What the daemon provides to the controllers of features. Each feature declares its own by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface LeaderServices {}

/** What all controllers of a leader share. */
export interface LeaderContext extends LeaderServices {
  /** The Raft term in which this leader leads. */
  readonly epoch: number;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log;
  readonly meter: Meter;
  readonly view: View;
  /** The controller of each machine, by machine ID. */
  readonly controllers: ReadonlyMap<string, MachineController>;
  /** When an earlier leader was last known to work, in ms since the epoch. */
  readonly leaderlessSince?: number | undefined;
  readonly propose: Propose;
  readonly firstRound: FirstRound;
  readonly setupQueue: SetupQueue;
  /** Resolves when a quorum has confirmed this leader, in a round that began after the call. */
  confirm(): Promise<void>;
  /** `isSilent`: the path may be cut. By default that is assumed if the machine is suspect, or if a member on it is silent. */
  connect(
    machine: MachineRecord,
    signal: AbortSignal,
    onRegistered: (registration: Registration) => Promise<void>,
    isSilent?: boolean,
  ): Promise<MachineLink>;
  /**
   * Asks `members` (by default all, including the leader) to probe these machines. Returns the reports of those that answer, by
   * Raft ID, and never rejects. `limitMs` defaults to a fraction of the TTL. Unless `isFresh` is set, a member may repeat an
   * earlier result, to stay within the machine's rate limit.
   */
  reach(
    machines: readonly string[],
    members?: readonly string[],
    limitMs?: number,
    isFresh?: boolean,
  ): Promise<ReadonlyMap<string, ReachReport>>;
  /** The members that vote in Raft. */
  voters(): readonly ClusterMember[];
  /** The largest errors of the machine's clock and of any member's. */
  clockErrors(machine: MachineRecord): ClockErrors;
  /** The units that a start or stop has to wait for: see StartOrder. */
  readonly order: Pick<StartOrder, "startsAfter" | "queuesAfter" | "stopsAfter" | "waitDecision">;
  /** The current input for decisions. */
  situation(): Situation;
  /** Notifies all controllers that the observed state of these units has changed. */
  observed(units: Iterable<string>): void;
}

export interface LeaderOptions extends LeaderServices, Pick<LeaderContext, "leaderlessSince"> {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly epoch: number;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log;
  /** The largest error of any member's clock, in parts per million. */
  readonly clockRatePpm: number;
  readonly connect: (
    machine: MachineRecord,
    as: {
      readonly cluster: string;
      readonly epoch: number;
      readonly nextSeq: () => number;
      /** Nothing is sent before the machine's SSH port answers. */
      readonly isSilent: boolean;
      readonly signal: AbortSignal;
      readonly onRegistered: (registration: Registration) => Promise<void>;
      readonly patienceMs: number;
    },
  ) => Promise<MachineLink>;
  /** Asks a member, which may be the leader itself, which of these machines it reaches, each within `limitMs`. */
  readonly reach: (
    member: string,
    machines: readonly string[],
    limitMs: number,
    isFresh: boolean,
  ) => Promise<ReachReport>;
  readonly meter?: Meter;
  /** Runs a fencing device's program. */
  readonly operate: Operate;
}

/** How long other work waits for the first renewals of all leases, as a share of the TTL. */
const FIRST_ROUND_PER_TTL = 1 / 4;

/** Machines that may hold a lease from the previous leader. */
const leasedMachines = ({ machines }: ClusterState): string[] =>
  [...machines.values()].filter((machine) => isObeying(machine)).map(({ id }) => id);

export function createContext(
  options: LeaderOptions,
  own: Pick<LeaderContext, "view" | "controllers" | "order" | "observed">,
): LeaderContext {
  const { consensus, replica, epoch, clock } = options;
  const { state } = replica;

  // Connections are numbered across the whole term, because a machine that was removed and added again remembers its last number
  // (lease.md, rule 8).
  let seq = 0;
  const electedMs = clock.now();
  const stalls = createStallDetector(clock, state);

  const clockErrors: LeaderContext["clockErrors"] = ({ clockRatePpm }) => ({
    machinePpm: clockRatePpm,
    memberPpm: options.clockRatePpm,
  });

  const seemsSilent = ({ status, address }: MachineRecord): boolean =>
    status === "suspect" ||
    (status === "up" &&
      consensus
        .members()
        .some((member) => hostOf(member) === address && consensus.health(member.id)?.status === "down"));

  return {
    ...options,
    meter: options.meter ?? silentMeter,
    clockErrors,
    situation: () => ({
      view: own.view,
      machines: own.controllers,
      nowMs: clock.now(),
      wallMs: clock.wall(),
      electedMs,
      stall: stalls.latest(),
      suspectedSinceMs: replica.suspectedSinceMs,
      holdGrantedMs: replica.holdGrantedMs,
      clockErrors,
    }),
    propose: createPropose(consensus, state, clock, epoch),
    confirm: async () => {
      const { term } = await consensus.confirmLeadership();

      // A member that was elected again is a different leader.
      if (term !== epoch) throw leadershipLost();
      stalls.confirmed();
    },
    firstRound: createFirstRound(clock, leasedMachines(state), state.lease.ttlMs * FIRST_ROUND_PER_TTL),
    setupQueue: createSetupQueue(clock, state.machines.size),
    connect: (machine, signal, onRegistered, isSilent = seemsSilent(machine)) =>
      options.connect(machine, {
        cluster: state.cluster,
        epoch,
        nextSeq: () => ++seq,
        isSilent,
        signal,
        onRegistered,
        // Slow machines are given long leases.
        patienceMs: state.lease.ttlMs,
      }),
    reach: (...asked) => askMembers(options, ...asked),
    voters: () => consensus.members().filter(({ isVoter }) => isVoter),
    ...own,
  };
}

/** Counts what a leader does, for /metrics. */
export interface Meter {
  /** Counts a renewal of a machine's lease, which took `ms` milliseconds until its answer or failure. */
  renewed(isAccepted: boolean, ms: number): void;
}

export const silentMeter: Meter = { renewed: () => {} };
