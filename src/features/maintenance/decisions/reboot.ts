import type { Decision } from "../../../core/cluster/command.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { type Checks, statusOn } from "../../../core/leader/decisions/status.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { Situation } from "../../../core/leader/situation.ts";
import type { MemberHealth } from "../../../core/raft/consensus.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/constraint.ts";
import { movingTo } from "../../../core/schedule/wanted.ts";
import { describeStatus } from "../../../core/unit/status.ts";
import type { DrainProgress } from "../controller/drains.ts";
import { isRoundOn, type RebootTurn } from "../state/reboots.ts";

/** What decisions about reboots read beside the situation. */
export interface RebootFacts {
  readonly voters: readonly Voter[];
  readonly checks: Checks;
  /** How far the units of a machine have left it; undefined: they do not leave. */
  drainOf(machine: string): DrainProgress | undefined;
  /** Whether this leader has sent the machine into its reboot. */
  wasSent(turn: RebootTurn): boolean;
}

/** A member with a vote. */
export interface Voter {
  readonly id: string;
  /** The address of its machine. */
  readonly host: string | undefined;
  readonly isLeader: boolean;
  readonly status: MemberHealth["status"];
}

export type RebootTask =
  | { readonly do: "agree"; readonly command: Decision }
  /** Another member leads before this one's machine goes down. */
  | { readonly do: "hand-over" }
  | { readonly do: "reboot"; readonly turn: RebootTurn };

/** How long the cluster may take to be well before a machine goes down, in milliseconds. */
const CALM_MS_MAX = 120_000;
/** How long units that no machine takes may hold up a reboot, in milliseconds. A refusal may be over in a moment. */
const STUCK_MS_MAX = 5_000;
/** How long a machine may take from its reboot until all is well again, in milliseconds. Large servers test their memory first. */
const BACK_MS_MAX = 900_000;
/** How long a reboot waits for a job or an inhibitor lock, in milliseconds. */
export const BUSY_MS_MAX = 3_600_000;

/** The next step of the machine that has the turn, or the turn of the next machine. The first trouble that lasts stops all. */
export function decideReboot(now: Situation, facts: RebootFacts): Verdict<RebootTask> {
  const { state } = now.view;
  const { rebootTurn: turn, rebootRound: round } = state;
  if (turn) return followTurn(now, facts, turn);
  const next = isRoundOn(state) ? round?.left[0] : undefined;
  if (!next) return {};
  const machine = state.machines.get(next.machine);
  if (!machine) return stop(`machine ${next.machine} was removed`);
  // Somebody else has rebooted it meanwhile.
  if (machine.bootId !== next.bootId && machine.status === "up")
    return agree({ kind: "reboot-over", machine: next.machine, bootId: next.bootId });
  const job = state.rebootRound?.mayInterrupt ? undefined : runningJob(now, machine);
  if (job !== undefined) return { ...stop(job), holdMs: BUSY_MS_MAX };
  const trouble = whyNotDown(now, facts, machine);
  if (trouble !== undefined) return { ...stop(trouble), holdMs: CALM_MS_MAX };
  if (isLeadersMachine(facts, machine)) return { task: { do: "hand-over" } };
  return agree({ kind: "reboot-turn", machine: next.machine, bootId: next.bootId, isLock: false });
}

function followTurn(now: Situation, facts: RebootFacts, turn: RebootTurn): Verdict<RebootTask> {
  const { state } = now.view;
  const machine = state.machines.get(turn.machine);
  if (!machine) return stop(`machine ${turn.machine} was removed`);
  if (machine.bootId !== turn.bootId) {
    const trouble = troubleIn(now, facts);
    if (trouble === undefined)
      return agree({ kind: "reboot-over", machine: turn.machine, bootId: turn.bootId });
    return { ...stop(`after the reboot of machine ${machine.id}: ${trouble}`), holdMs: BACK_MS_MAX };
  }
  if (machine.status !== "up" || facts.wasSent(turn))
    return { ...stop(`machine ${machine.id} did not come back after its reboot`), holdMs: BACK_MS_MAX };
  // An updater's turn begins without that.
  if (isLeadersMachine(facts, machine)) return { task: { do: "hand-over" } };
  const drain = facts.drainOf(machine.id);
  if (drain && drain.left > 0) {
    const [stuck] = drain.stuck;
    if (!stuck || drain.moving !== null || drain.stuck.length < drain.left) return {};
    if (turn.isLock || !state.rebootRound?.mayInterrupt)
      return {
        ...stop(`cannot move ${stuck.unit} off machine ${machine.id}: ${stuck.reason}`),
        holdMs: STUCK_MS_MAX,
      };
  }
  const trouble = whyNotDown(now, facts, machine);
  if (trouble !== undefined) return { ...stop(trouble), holdMs: CALM_MS_MAX };
  return turn.isLock ? {} : { task: { do: "reboot", turn } };
}

export const isLeadersMachine = ({ voters }: RebootFacts, { address }: MachineRecord): boolean =>
  voters.some(({ isLeader, host }) => isLeader && host === address);

const agree = (command: Decision): Verdict<RebootTask> => ({ task: { do: "agree", command } });
const stop = (reason: string): Verdict<RebootTask> => agree({ kind: "reboots-stopped", reason });

/** Why the machine with the turn must not go down yet, although it may later; undefined: it may. */
export function whyNotYet(
  now: Situation,
  facts: RebootFacts,
  { machine: id }: RebootTurn,
): string | undefined {
  const machine = now.view.state.machines.get(id);
  if (!machine || isLeadersMachine(facts, machine)) return "leadership must move to another member first";
  const left = facts.drainOf(id)?.left ?? 0;
  return left > 0 ? `units still on the machine: ${left}` : whyNotDown(now, facts, machine);
}

/** Describes a timer's job that a drain of the machine would abort. Backups do not count: a move makes its own. */
export function runningJob({ view, machines }: Situation, { id }: MachineRecord): string | undefined {
  const { catalog, state } = view;
  const observed = machines.get(id)?.units;
  const job = [...(observed?.units() ?? [])].find((unit) => {
    const { active, sub = "" } = observed?.of(unit).state ?? {};
    const isAtWork = sub === "running" || (active === "activating" && !sub.startsWith("auto-restart"));
    if (!isAtWork || state.units.get(unit)?.desired === "launched" || catalog.get(unit)?.flotilla.backup)
      return false;
    return [...catalog.wanters(unit)].some((other) => other.endsWith(".timer"));
  });
  return job && `job ${job} is still running on machine ${id}`;
}

/** Why a machine must not go down now; undefined: it may. */
export function whyNotDown(now: Situation, facts: RebootFacts, machine: MachineRecord): string | undefined {
  const others = facts.voters.filter(({ host }) => host !== machine.address);
  const needed = Math.floor(facts.voters.length / 2) + 1;
  if (others.length < facts.voters.length && others.length < needed)
    return `the cluster would lose quorum without the member on machine ${machine.id}`;
  return troubleIn(now, facts);
}

/** What is not as it should be anywhere in the cluster; undefined: all is well. */
function troubleIn(now: Situation, facts: RebootFacts): string | undefined {
  const { state } = now.view;
  const member = facts.voters.find(({ status }) => status !== "up");
  if (member) return `member ${member.id} is ${member.status}`;
  for (const { id, status } of state.machines.values()) {
    if (status !== "up") return `machine ${id} is ${status}`;
    if (now.machines.get(id)?.phase !== "ready") return `machine ${id} is not connected`;
  }
  for (const unit of state.units.keys()) {
    const trouble = troubleOf(now, facts, unit);
    if (trouble !== undefined) return `${unit} ${trouble}`;
  }
  return undefined;
}

function troubleOf(now: Situation, { checks }: RebootFacts, name: string): string | undefined {
  const { state, catalog } = now.view;
  const unit = catalog.get(name);
  if (state.units.get(name)?.desired !== "launched" || !unit || unit.isTemplate) return undefined;
  if (unit.fleet.isGlobal) return troubleOfCopies(now, checks, name);
  const status = statusOn(now, name, state.placements.get(name)?.machine, checks);
  if (status.code === "done") return undefined;
  if (movingTo(now.view, name) !== undefined) return "is being moved";
  return status.state === "ready" ? undefined : describeStatus(status);
}

/** A global unit may end well, or run only where another one needs it. */
function troubleOfCopies(now: Situation, checks: Checks, name: string): string | undefined {
  for (const machine of now.view.state.machines.values()) {
    if (!isGlobalLoadedOn(now.view, name, machine)) continue;
    const status = statusOn(now, name, machine.id, checks);
    if (status.state !== "ready" && status.state !== "completed")
      return describeStatus(status, `machine ${machine.id}`);
  }
  return undefined;
}

/** A machine that is to be rebooted, and what decides when. */
interface Candidate {
  readonly id: string;
  readonly hasLeader: boolean;
  readonly hasPrimary?: boolean;
  /** How many of its units must never run twice: they are down while they move. */
  readonly exclusive: number;
}

/** Those with a primary, or with the most exclusive units, come last, when others are ready to keep them, so that these move least often. */
export const inRebootOrder = <Each extends Candidate>(candidates: readonly Each[]): Each[] =>
  [...candidates].sort(
    (a, b) =>
      Number(a.hasPrimary === true) - Number(b.hasPrimary === true) ||
      a.exclusive - b.exclusive ||
      Number(a.hasLeader) - Number(b.hasLeader) ||
      (a.id < b.id ? -1 : 1),
  );
