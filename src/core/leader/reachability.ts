// If the leader loses a machine, the fault may be in the leader's own network. This file then asks the other members
// whether they reach that machine. If one of them reaches more machines, the leader hands over to it, which avoids a
// needless failover.

import type { Replica } from "../cluster/apply.ts";
import type { LeaseParameters } from "../lease/bound.ts";
import type { ReachReport } from "../machine/probes/ssh-port.ts";
import { withDeadline } from "../machine/ssh/lifetime.ts";
import type { Consensus } from "../raft/consensus.ts";
import type { LeaderContext, LeaderOptions } from "./context.ts";
import { proposeUntilTaken } from "./propose.ts";
import { createQueue } from "./queue.ts";

/** Asks the other members whether they reach the machines that this leader has lost, and hands over to one that reaches more. */
export interface ReachabilityCheck {
  /** Call it when a connection to the machine was lost or could not be made. */
  away(machine: string): void;
  /** The other members that reached the machine in the last check. */
  reachedBy(machine: string): readonly string[];
  /** Call it when the status of these machines may have changed. */
  look(machines: Iterable<string>): void;
  end(): void;
}

export interface ReachabilityOptions {
  readonly context: LeaderContext;
  readonly replica: Pick<Replica, "handedOverAtMs">;
  readonly consensus: Pick<Consensus, "id" | "members" | "health" | "probePaths" | "transferLeadership">;
  /** Whether the machine's controller is ready. */
  readonly isReady: (machine: string) => boolean;
  /** Called when there are new reports about these machines. */
  readonly onChecked: (machines: readonly string[]) => void;
}

/** Delay before the others are asked again about the same machine, in milliseconds. */
const CHECK_AGAIN_MS = 5_000;

/** How often a check is considered while a machine is suspect, in milliseconds. Its failover needs a recent result. */
const SUSPECT_POLL_MS = 1_000;

/**
 * The time limit for this leader's own probe, as a share of the usual one: a single packet suffices, and the lease is running
 * out.
 */
const OWN_LIMIT = 1 / 3;

/** Time between two handovers, in milliseconds, also by different leaders: links that flap must not make leadership flap. */
const HAND_OVER_AGAIN_MS = 15_000;

export function createReachabilityCheck(options: ReachabilityOptions): ReachabilityCheck {
  const { context, replica, consensus, isReady, onChecked } = options;
  const { clock, view, propose, reach, log } = context;
  const self = consensus.id;
  let reachers: ReadonlyMap<string, readonly string[]> = new Map();

  /** The machines that were probed in the last check, and responded to no member. */
  let silent = new Set<string>();

  // A machine that is still being set up is reachable. A busy leader's probe could miss it, and a handover would repeat all setups.
  const isAway = (id: string): boolean =>
    !isReady(id) && context.controllers.get(id)?.obeysSinceMs === undefined;

  view.mayRespond = (id) => !isAway(id) || !silent.has(id);

  const probe = async (away: readonly string[]): Promise<ReachReport | undefined> => {
    const report = (await reach(away, [self], reachLimitMs(view.state.lease) * OWN_LIMIT)).get(self);

    // A link that drops only large packets breaks connections, but passes probes and heartbeats.
    if (away.some((id) => isHeard(report, id))) await consensus.probePaths();
    return report;
  };

  const check = async (away: readonly string[]): Promise<void> => {
    const beganMs = clock.now();
    const others = consensus.members().filter(({ id }) => id !== self);
    const reports = new Map<string, ReachReport>();

    const asking = others.map(async ({ id }) => {
      for (const [member, report] of await reach(away, [id])) reports.set(member, report);
    });

    const isUseful = () => [...reports.values()].some((report) => away.some((id) => isServed(report, id)));
    const [mine] = await Promise.all([
      probe(away),
      // A member on the lost machine answers late or not at all.
      settledOr(asking, isUseful),
    ]);

    // If the machine answers this leader in any way, another member's probe shows no advantage.
    const lost = away.filter((id) => isAway(id) && !isHeard(mine, id));
    const candidates = others
      .filter(({ id, isVoter }) => isVoter && consensus.health(id)?.status === "up")
      .map(({ id }) => id)
      .filter((member) => lost.some((id) => isServed(reports.get(member), id)));

    if (candidates.length > 0 && mayHandOver()) await compare(candidates, lost, clock.now() - beganMs);
    await Promise.all(asking);

    const all = [mine, ...reports.values()];
    silent = new Set(away.filter((id) => isAway(id) && isSilent(all, id)));
    await record(away, reports);
  };

  const record = async (
    away: readonly string[],
    reports: ReadonlyMap<string, ReachReport>,
  ): Promise<void> => {
    const before = reachers;
    const reportsReaching = (id: string) => [...reports].filter(([, report]) => isHeard(report, id));
    reachers = new Map(away.map((id) => [id, reportsReaching(id).map(([member]) => member)]));
    onChecked(away);

    for (const [machine, by] of reachers) {
      if (by.length > 0 && !before.get(machine)?.length) {
        await proposeUntilTaken(context, { kind: "reached", machine, by }, () => !isReady(machine));
      }
    }
  };

  const mayHandOver = (): boolean => {
    const agoMs = clock.now() - (replica.handedOverAtMs() ?? Number.NEGATIVE_INFINITY);

    // A machine that shuts down waits for this leader's permission, over this connection.
    const isDraining = [...view.state.machines.values()].some(({ status }) => status === "draining");
    return agoMs >= HAND_OVER_AGAIN_MS && !isDraining;
  };

  /**
   * Asks the candidates again, about all machines: a new leader that gains one machine must not lose two. This leader probes again
   * too, for as long as the others took, because a blackout may have ended between its first probe and theirs.
   */
  const compare = async (
    candidates: readonly string[],
    lost: readonly string[],
    tookMs: number,
  ): Promise<void> => {
    const machines = [...view.state.machines.keys()];
    const limitMs = reachLimitMs(view.state.lease);
    const ownLimitMs = Math.round(Math.min(Math.max(tookMs, limitMs * OWN_LIMIT), limitMs));
    const [reports, mine] = await Promise.all([reach(machines, candidates), reach(lost, [self], ownLimitMs)]);
    const missed = new Set(lost.filter((id) => isAway(id) && !isHeard(mine.get(self), id)));
    const reached = new Map([[self, new Set(machines.filter((id) => !missed.has(id)))]]);

    for (const [member, report] of reports) {
      reached.set(member, new Set(machines.filter((id) => isServed(report, id))));
    }

    const to = betterLeader(self, reached);
    if (to === undefined) return;

    const gains = [...missed].filter((id) => reached.get(to)?.has(id));
    log("notice", `transferring leadership to ${to}, which can reach ${gains.join(", ")}`);

    const answer = await propose({ kind: "hand-over", to, gains });
    if (answer.ok) await consensus.transferLeadership(to);
  };

  const checks = scheduleChecks(context, isAway, check);
  return {
    away: checks.consider,
    look: (machines) => {
      for (const id of machines) {
        if (isAway(id)) {
          checks.ensureIfSuspect(id);
        } else {
          silent.delete(id);
        }
      }
    },
    reachedBy: (machine) => (isReady(machine) ? [] : (reachers.get(machine) ?? [])),
    end: checks.end,
  };
}

/** Runs `check` when a machine is away and was not checked recently, and repeats it while one is suspect. */
function scheduleChecks(
  context: LeaderContext,
  isAway: (machine: string) => boolean,
  check: (away: readonly string[]) => Promise<void>,
) {
  const { clock, view } = context;
  const checkedAtMs = new Map<string, number>();

  const isDue = (id: string): boolean =>
    clock.now() - (checkedAtMs.get(id) ?? Number.NEGATIVE_INFINITY) >= CHECK_AGAIN_MS;

  const isSuspect = (id: string): boolean => view.state.machines.get(id)?.status === "suspect";

  const queue = createQueue<readonly string[]>(context, {
    // One check covers all machines, because others may have been lost meanwhile.
    decide: () => {
      const away = [...view.state.machines.keys()].filter(isAway);
      if (away.some(isDue)) {
        return { task: away };
      }

      return away.some(isSuspect) ? { againMs: SUSPECT_POLL_MS } : {};
    },
    perform: (_, away) => {
      for (const id of away) {
        checkedAtMs.set(id, clock.now());
      }

      return check(away);
    },
  });

  const consider = (): void => queue.look(["lost machines"]);

  return {
    consider,
    /** A new leader's first attempt to connect can outlast the lease bound. The delay lets it reach the other machines first. */
    ensureIfSuspect: (id: string): void => {
      if (isSuspect(id) && !checkedAtMs.has(id)) {
        clock.after(SUSPECT_POLL_MS, consider);
      }
    },
    end: queue.end,
  };
}

/** Resolves when all promises have resolved, or as soon as one has and `isEnough` is true. */
function settledOr(work: readonly Promise<void>[], isEnough: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    for (const one of work) void one.then(() => isEnough() && resolve());
    void Promise.all(work).then(() => resolve());
  });
}

const isHeard = (report: ReachReport | undefined, machine: string): boolean =>
  report?.[machine] !== undefined && report[machine] !== "silence";

/** Without any report in time, nothing is known. A name that no longer resolves counts as silence: it may have gone with the machine. */
const isSilent = (reports: readonly (ReachReport | undefined)[], machine: string): boolean =>
  reports.some((report) => report !== undefined) && !reports.some((report) => isHeard(report, machine));

const isServed = (report: ReachReport | undefined, machine: string): boolean =>
  report?.[machine] === "banner";

/**
 * The member that reaches the most machines; undefined if that is no more than `self` reaches. `reached` has the machines that
 * each member reaches.
 */
export function betterLeader(
  self: string,
  reached: ReadonlyMap<string, ReadonlySet<string>>,
): string | undefined {
  const count = (member: string) => reached.get(member)?.size ?? 0;
  const [best = self] = [...reached.keys()].sort((a, b) => count(b) - count(a) || (a < b ? -1 : 1));
  return count(best) > count(self) ? best : undefined;
}

/** How long a machine may take to answer a member, as a share of the TTL. */
const LIMIT_PER_TTL = 1 / 6;
const LIMIT_MS_MAX = 2_000;

/** Rounded, because Node's timers require whole milliseconds. */
export const reachLimitMs = ({ ttlMs }: LeaseParameters): number =>
  Math.min(Math.round(ttlMs * LIMIT_PER_TTL), LIMIT_MS_MAX);

/** Extra time for the request to a member and its answer, in milliseconds. */
const TRIP_MS = 150;

/** Asks all members at once; see `LeaderContext.reach`. */
export async function askMembers(
  { consensus, replica, clock, reach }: LeaderOptions,
  machines: readonly string[],
  members: readonly string[] = consensus.members().map(({ id }) => id),
  limitMs = reachLimitMs(replica.state.lease),
  isFresh = false,
): Promise<ReadonlyMap<string, ReachReport>> {
  const reports = new Map<string, ReachReport>();

  const ask = async (member: string): Promise<void> => {
    const deadline = { clock, limitMs: limitMs + TRIP_MS, what: "reachability check", at: member };
    reports.set(member, await withDeadline(reach(member, machines, limitMs, isFresh), deadline));
  };

  // A member that is down or cut off has no report.
  await Promise.allSettled(members.map(ask));
  return reports;
}
