import type { Decision } from "../../core/cluster/command.ts";
import { callByAddress } from "../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, statusOn } from "../../core/leader/decisions/status.ts";
import type { Verdict } from "../../core/leader/queue.ts";
import type { MemberHealth } from "../../core/raft/consensus.ts";
import { isGlobalLoadedOn, refusals, templateOf } from "../../core/schedule/constraint.ts";
import { draftOf, type InPieces } from "../../core/schedule/draft.ts";
import { heldBy } from "../../core/schedule/move.ts";
import { spreadsByDefault } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { isWanted, movingTo } from "../../core/schedule/wanted.ts";
import { describeStatus } from "../../core/unit/status.ts";
import type { DrainProgress } from "./controller.ts";
import { isRoundOn, type RebootTurn } from "./state.ts";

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
interface RebootCandidate {
  readonly id: string;
  readonly hasLeader: boolean;
  readonly hasPrimary?: boolean;
  /** How many of its units must never run twice: they are down while they move. */
  readonly exclusive: number;
}

/** Those with a primary, or with the most exclusive units, come last, when others are ready to keep them, so that these move least often. */
export const inRebootOrder = <Each extends RebootCandidate>(candidates: readonly Each[]): Each[] =>
  [...candidates].sort(
    (a, b) =>
      Number(a.hasPrimary === true) - Number(b.hasPrimary === true) ||
      a.exclusive - b.exclusive ||
      Number(a.hasLeader) - Number(b.hasLeader) ||
      (a.id < b.id ? -1 : 1),
  );

/** One move of a whole group that makes the cluster more even. */
export interface Relocation {
  readonly units: readonly string[];
  readonly from: string;
  readonly to: string;
  readonly reason: string;
}

/**
 * Which groups to move so that the machines are used evenly: first the instances of templates are spread, then each machine
 * gets about as many. Every move is allowed at its turn, and is a strict improvement. Each group moves at most once, and at
 * most `max` groups move. `canMove` tells whether a machine can be reached now. The plan is for the cluster as it is when
 * the first piece begins. The groups of `pinned` units stay where they are.
 */
export function* planRebalance(
  view: View,
  max: number,
  canMove: (machine: MachineRecord) => boolean,
  pinned: ReadonlySet<string> = new Set(),
): InPieces<Relocation[]> {
  const machines = [...view.state.machines.values()].filter(
    (machine) => machine.status === "up" && !machine.isRemoving && canMove(machine),
  );
  const { view: trial } = yield* draftOf(view);
  const keys = spreadKeys(trial);
  const groups = yield* movableGroups(trial, machines, keys);
  for (const group of groups) if (group.units.some((unit) => pinned.has(unit))) groups.delete(group);
  const refused: Refused = new Map();
  const plan: Relocation[] = [];
  while (plan.length < max) {
    const best = yield* bestOf({ trial, machines, keys, groups, refused });
    if (!best) return plan;
    const { group, to } = best;
    const relocation = { units: group.units, from: group.from.id, to: to.id, reason: best.reason };
    perform(trial, relocation);
    groups.delete(group);
    // What other machines refuse does not depend on what is on these two.
    for (const { id } of [group.from, to]) refused.delete(id);
    plan.push(relocation);
  }
  return plan;
}

/** The metadata key by which a template's instances are spread, or null: by machine. It counts for all of them if one asks for it. */
type SpreadKeys = ReadonlyMap<string, string | null>;

function spreadKeys({ state, catalog }: View): SpreadKeys {
  const keys = new Map<string, string | null>();
  for (const unit of [...state.placements.keys()].sort()) {
    const template = templateOf(unit);
    if (template === undefined) continue;
    const key = keys.get(template) ?? catalog.get(unit)?.flotilla.spreadBy ?? null;
    if (key !== null || spreadsByDefault({ catalog }, unit)) keys.set(template, key);
  }
  return keys;
}

const domainOf = (key: string | null, { id, metadata }: MachineRecord): string | undefined =>
  key === null ? id : metadata[key];

function perform(trial: View, { units, to }: Relocation): void {
  const bootId = trial.state.machines.get(to)?.bootId ?? "";
  for (const unit of units) {
    const placement = trial.state.placements.get(unit);
    if (placement) trial.state.placements.set(unit, { ...placement, machine: to, bootId });
  }
  trial.update(units);
}

/** A whole group that is on one machine and is not about to move. */
interface Group {
  readonly units: readonly string[];
  readonly from: MachineRecord;
  readonly shares: readonly Share[];
}

/** How many units of a group are instances of a template. */
interface Share {
  readonly template: string;
  readonly key: string | null;
  readonly count: number;
}

/** The groups on these machines that can move, sorted by the name of their first unit. */
function* movableGroups(
  trial: View,
  machines: readonly MachineRecord[],
  keys: SpreadKeys,
): InPieces<Set<Group>> {
  const groups = new Map<string, Group>();
  for (const from of machines) {
    const seen = new Set<string>();
    for (const unit of trial.placedOn(from.id)) {
      if (seen.has(unit) || !trial.state.units.has(unit)) continue;
      const group = trial.catalog.group(unit);
      for (const one of group) seen.add(one);
      const units = group.filter((one) => trial.state.placements.has(one));
      if (isMovable(trial, units))
        groups.set(units[0] ?? unit, { units, from, shares: sharesOf(units, keys) });
      yield;
    }
  }
  return new Set([...groups.keys()].sort().flatMap((first) => groups.get(first) ?? []));
}

const isMovable = (trial: View, units: readonly string[]): boolean =>
  heldBy(trial, units).length === 1 &&
  !units.some((one) => trial.state.moves.has(one) || trial.preparing.has(one)) &&
  units.every((one) => isWanted(trial, one));

function sharesOf(units: readonly string[], keys: SpreadKeys): Share[] {
  const counts = new Map<string, number>();
  for (const template of units.flatMap((unit) => templateOf(unit) ?? []))
    counts.set(template, (counts.get(template) ?? 0) + 1);
  return [...counts].flatMap(([template, count]) => {
    const key = keys.get(template);
    return key === undefined ? [] : [{ template, key, count }];
  });
}

/** Groups that a machine refuses, by the machine's id. */
type Refused = Map<string, Set<Group>>;

interface Search {
  readonly trial: View;
  readonly machines: readonly MachineRecord[];
  readonly keys: SpreadKeys;
  readonly groups: ReadonlySet<Group>;
  readonly refused: Refused;
}

/** How much the spread and the loads would change, as sums of squares; less is better. */
type Gain = readonly [spread: number, load: number];

interface Candidate {
  readonly group: Group;
  readonly to: MachineRecord;
  readonly gain: Gain;
}

/**
 * The move that improves most. Of equal moves the first one counts: groups are sorted by name, machines by load and then by
 * id. To check whether a move is allowed takes far longer than to compute its gain, so that only moves are checked which
 * would be better than the best one so far.
 */
function* bestOf(now: Search): InPieces<(Candidate & { readonly reason: string }) | undefined> {
  const { trial, machines, groups } = now;
  const loadOf = ({ id }: MachineRecord) => trial.placedOn(id).size;
  const byLoad = [...machines].sort((a, b) => loadOf(a) - loadOf(b) || (a.id < b.id ? -1 : 1));
  const spread = spreadOf(now);
  let best: Candidate | undefined;
  for (const group of groups) {
    yield;
    for (const to of byLoad) {
      const gain = gainOf(trial, spread, group, to);
      if (isLess(gain, best?.gain ?? [0, 0])) {
        if (!isRefused(now, group, to)) best = { group, to, gain };
        yield;
      } else if (group.shares.length === 0) break; // The next machines have no fewer units.
    }
  }
  return best && { ...best, reason: reasonOf(trial, spread, best) };
}

const isLess = (a: Gain, b: Gain): boolean => a[0] < b[0] || (a[0] === b[0] && a[1] < b[1]);

function isRefused({ trial, refused }: Search, group: Group, to: MachineRecord): boolean {
  const there = refused.get(to.id) ?? new Set();
  if (there.has(group)) return true;
  if (refusals(trial, group.units, to).length === 0) return false;
  refused.set(to.id, there.add(group));
  return true;
}

/** How many instances of a template are where its key has the same value as on a machine. */
type Spread = (share: Share, machine: MachineRecord) => number;

function spreadOf({ trial, keys }: Search): Spread {
  const counts = new Map<string, Map<string | undefined, number>>();
  for (const [template, key] of keys) {
    const byValue = new Map<string | undefined, number>();
    for (const machine of trial.state.machines.values()) {
      const value = domainOf(key, machine);
      byValue.set(value, (byValue.get(value) ?? 0) + trial.tally.instances(template, machine.id));
    }
    counts.set(template, byValue);
  }
  return ({ template, key }, machine) => counts.get(template)?.get(domainOf(key, machine)) ?? 0;
}

function gainOf(trial: View, spread: Spread, { units, from, shares }: Group, to: MachineRecord): Gain {
  const [here, there] = [trial.placedOn(from.id).size, trial.placedOn(to.id).size];
  let change = 0;
  for (const share of shares)
    if (isApart(share, from, to))
      change += 2 * share.count * (spread(share, to) - spread(share, from) + share.count);
  return [change, 2 * units.length * (there - here + units.length)];
}

const isApart = ({ key }: Share, from: MachineRecord, to: MachineRecord): boolean =>
  domainOf(key, from) !== domainOf(key, to);

function reasonOf(trial: View, spread: Spread, { group: { from, shares }, to, gain }: Candidate): string {
  const share = gain[0] < 0 ? shares.findLast((one) => isApart(one, from, to)) : undefined;
  if (!share || (share.key === null && gain[1] < 0)) {
    const [here, there] = [trial.placedOn(from.id).size, trial.placedOn(to.id).size];
    return `${callByAddress(from)} has ${here} units and ${callByAddress(to)} has ${there}`;
  }
  const { template, key } = share;
  const named = (machine: MachineRecord): string => {
    const value = domainOf(key, machine);
    if (key === null) return `on ${callByAddress(machine)}`;
    return value === undefined ? `without ${key}` : `in ${key}=${value}`;
  };
  return `instances of ${template}: ${spread(share, from)} ${named(from)}, ${spread(share, to)} ${named(to)}`;
}
