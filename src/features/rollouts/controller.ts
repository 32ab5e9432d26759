import type { CommandOf } from "../../core/cluster/command.ts";
import { placementNumberOf } from "../../core/cluster/placement-history.ts";
import type { UnitRecord } from "../../core/cluster/state.ts";
import type { LeaderContext } from "../../core/leader/context.ts";
import { type Checks, statusOn } from "../../core/leader/decisions/status.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type Part } from "../../core/leader/queue.ts";
import { asIf, checkGroups } from "../../core/leader/requests/checks.ts";
import { restartCommand } from "../../core/leader/requests/requests.ts";
import { submitUnits } from "../../core/leader/requests/submit.ts";
import { awaitChange } from "../../core/leader/watchers.ts";
import { isGlobalLoadedOn } from "../../core/schedule/constraint.ts";
import { schedule } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { destroyCommand, orphans, withUsers } from "../../core/schedule/wanted.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { describeFailedStart, holdsMs, isFailure, statusWith, worstOf } from "../../core/unit/status.ts";
import { isPart, parseUnit, type Unit } from "../../core/unit/unit.ts";
import { sleep } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import {
  type Advance,
  CANARY_MS,
  type Condition,
  decideRollout,
  type Finding,
  isWithdrawn,
  type RolloutFacts,
  reversal,
  targetOf,
} from "./decisions.ts";
import { isRestart, isSame, isUnderWay, type Rollout, type RolloutProgress } from "./state.ts";

export function findingOn(
  context: LeaderContext & Checks,
  unit: string,
  machine: string | undefined,
): Finding {
  const { view, controllers } = context;
  const status = statusOn({ view, machines: controllers }, unit, machine, context);
  if (status.code === "unreachable") return unreachable(context, unit, machine ?? "");
  const address = view.state.machines.get(machine ?? "")?.address;
  const { load, active, sub } = controllers.get(machine ?? "")?.units?.of(unit).state ?? {};
  const why =
    status.code === "process-failed" || status.code === "restarting"
      ? `${unit} failed on ${address}: systemd reports load=${load}, active=${active}, sub=${sub}`
      : `${unit} ${describeFailedStart(status, address)}`;
  return { ...status, why };
}

export const unreachable = ({ view }: LeaderContext, unit: string, machine: string): Finding => ({
  ...statusWith("unreachable"),
  why: `${unit} could not be verified, because ${view.state.machines.get(machine)?.address ?? machine} became unreachable`,
});

/**
 * Rejects unless these machines still answer. A unit that has cut its machine off looks ready until the connection times out,
 * which can take longer than its verification.
 */
export async function confirmContact(
  { controllers }: LeaderContext,
  machines: Iterable<string>,
): Promise<void> {
  await Promise.all([...machines].map((machine) => controllers.get(machine)?.link?.states([])));
}

/** A unit that fails so often during one trial has failed, even if systemd restarts it each time. */
const FAILURES_MAX = 3;
/** Delay before a trial that could not be ended is judged again, in milliseconds. */
const RETRY_MS = 500;

/**
 * Follows running units that got new contents. If these run for a moment, the former contents are removed. If they do not start,
 * the unit gets the former ones back. Both are in the replicated state, so the next leader goes on with it.
 */
export function createVerifier(context: Leader): Part {
  const { clock, view, propose, log, watchers } = context;
  const over = new AbortController();
  const waiting = { clock, watchers, signal: over.signal };
  /** The units of each trial, by the generation that began it. */
  const trials = new Map<number, Set<string>>();

  const recordsOf = (since: number): UnitRecord[] =>
    [...(trials.get(since) ?? [])].flatMap((unit) => {
      const record = view.state.units.get(unit);
      return record?.trial?.since === since ? record : [];
    });
  /** Undefined: this leader's term, or the trial itself, is over. */
  const verdictOn = async (since: number, hosts: Hosts): Promise<Verdict | undefined> => {
    const judge = () => judgeTrial(context, recordsOf(since), hosts);
    for (let failures = 0; ; ) {
      const now = judge();
      if (now.state === "failed" && ++failures >= FAILURES_MAX) return now;
      const units = recordsOf(since).map(({ name }) => name);
      if (units.length === 0) return undefined;
      if (now.isLost) return now;
      const holdMs = now.state === "ready" ? minHealthyMs(view, recordsOf(since)) : holdsMs[now.state];
      const isUnchanged = ({ state, isLost }: Verdict) => state === now.state && !isLost;
      const next = await awaitChange(waiting, units, holdMs, () =>
        isUnchanged(judge()) && recordsOf(since).length === units.length ? undefined : "changed",
      );
      const hasHeld = next === undefined && (hasFailed(now) || (await doAnswer(context, hosts)));
      if (over.signal.aborted) return undefined;
      // Not everything that counts here is reported as a change.
      const then = judge();
      if (hasHeld && isUnchanged(then)) return then;
    }
  };
  const conclude = async (since: number, verdict: Verdict): Promise<void> => {
    const records = recordsOf(since);
    const problem = hasFailed(verdict) ? whyNotBack(records) : undefined;
    const goesBack = hasFailed(verdict) && problem === undefined;
    const why = hasFailed(verdict) ? verdict.why : "started successfully";
    const names = records.map(({ name }) => name);
    const answer = await propose({
      kind: "end-trial",
      units: records.map(({ name, generation }) => ({ unit: name, generation })),
      goesBack,
      reason: problem === undefined ? why : `${why}; rollback is not possible: ${problem}`,
      again: goesBack ? withUsers(view, names) : [],
    });
    if (!answer.ok)
      log("info", `could not finish verifying the new revision: ${answer.message}`, { unit: names[0] ?? "" });
  };
  /** Why the units cannot get their former contents back: other units may have changed since. */
  const whyNotBack = (records: readonly UnitRecord[]): string | undefined => {
    try {
      checkGroups(view, records.flatMap(formerUnit));
      return undefined;
    } catch (error) {
      return describeError(error);
    }
  };
  const follow = async (since: number): Promise<void> => {
    const hosts: Hosts = new Map();
    while (!over.signal.aborted) {
      const verdict = await verdictOn(since, hosts);
      if (verdict === undefined) return;
      try {
        await conclude(since, verdict);
      } catch (error) {
        log("info", describeError(error), {});
      }
      if (recordsOf(since).length === 0) return;
      await sleep(clock, RETRY_MS);
    }
  };
  const look = (units: Iterable<string>): void => {
    for (const unit of units) {
      const since = view.state.units.get(unit)?.trial?.since;
      if (since === undefined || over.signal.aborted) continue;
      const members = trials.get(since);
      trials.set(since, (members ?? new Set<string>()).add(unit));
      // The other units of the request are in the same change.
      if (!members) queueMicrotask(() => void follow(since).finally(() => trials.delete(since)));
    }
  };
  // Long lists of units are reported in batches, but a trial must know all its units at once.
  const stopListening = context.replica.onChange((changes) => changes !== "all" && look(changes.units));
  return {
    look,
    end: () => {
      stopListening();
      over.abort();
    },
  };
}

/** The longest MinHealthyTime= of these units. The first instance with a definition is the canary for the other instances. */
function minHealthyMs({ state, catalog }: View, records: readonly UnitRecord[]): number {
  const hashes = new Set(records.map(({ hash }) => hash));
  const accepted = [...state.units.values()].filter(
    ({ hash, desired, trial }) => hashes.has(hash) && desired === "launched" && trial === undefined,
  );
  const isAccepted = (record: UnitRecord, template: string): boolean =>
    accepted.some((other) => parseUnitName(other.name).template === template && isSame(other, record));
  const times = records.map((record) => {
    const { template } = parseUnitName(record.name);
    const isCanary = template !== undefined && !isPart(record.name) && !isAccepted(record, template);
    return catalog.get(record.name)?.flotilla.minHealthyMs ?? (isCanary ? CANARY_MS : holdsMs.ready);
  });
  return Math.max(...times);
}

/** `isLost`: a machine is gone for good, so there is nothing to wait for. */
type Verdict = Finding & { readonly isLost?: true };

/** The machines that may have started the new contents, by unit and machine. `stay` is absent for a global unit. */
type Hosts = Map<string, { readonly unit: string; readonly machine: string; readonly stay?: number }>;

const hasFailed = ({ state }: Verdict): boolean => state === "failed" || state === "unknown";

/** Why a machine does not answer is logged with the loss of its connection. */
const doAnswer = (context: Leader, hosts: Hosts): Promise<boolean> =>
  confirmContact(context, new Set([...hosts.values()].map(({ machine }) => machine))).then(
    () => true,
    () => false,
  );

/**
 * Judges units that got new contents in one request, and adds their machines to `hosts`. The contents may be what made a machine
 * fail, so they must be rolled back before a failover takes them to the next one.
 */
function judgeTrial(context: Leader, records: readonly UnitRecord[], hosts: Hosts): Verdict {
  const { machines, stays } = context.view.state;
  for (const { name } of records) noteHosts(context, name, hosts);
  const names = new Set(records.map(({ name }) => name));
  const silent: Finding[] = [];
  for (const { unit, machine, stay } of hosts.values()) {
    if (!names.has(unit)) continue;
    const { left } = stays.get(unit)?.find(({ generation }) => generation === stay) ?? {};
    const isLost =
      stay === undefined ? machines.get(machine)?.status === "lost" : left && left.proof !== "stopped";
    if (isLost) return { ...unreachable(context, unit, machine), isLost: true };
    if (!left && machines.has(machine) && !context.controllers.get(machine)?.units)
      silent.push(unreachable(context, unit, machine));
  }
  const findings = records
    .flatMap((record) => judgeUnit(context, record, records))
    // A machine that was unreachable before the trial says nothing about the new contents.
    .map((one): Finding => (one.code === "unreachable" ? { ...one, state: "pending" } : one))
    .map((one): Finding => (isFailure(one) ? { ...one, state: "failed" } : one));
  return worstOf([...silent, ...findings]) ?? { ...statusWith("running"), why: "" };
}

function noteHosts({ view, controllers }: Leader, unit: string, hosts: Hosts): void {
  const { placements, machines } = view.state;
  const placement = placements.get(unit);
  // The instances of a replica set restart in turn and never move, so they cannot take a fault to another machine.
  if (view.catalog.get(unit)?.flotilla.primary) return;
  if (placement && machines.get(placement.machine)?.status === "up") {
    const { machine } = placement;
    hosts.set(`${unit} ${machine}`, { unit, machine, stay: placementNumberOf(placement) });
  }
  for (const machine of view.catalog.globals.has(unit) ? machines.values() : [])
    if (
      machine.status === "up" &&
      controllers.get(machine.id)?.units &&
      isGlobalLoadedOn(view, unit, machine)
    )
      hosts.set(`${unit} ${machine.id}`, { unit, machine: machine.id });
}

/** The status of a unit on each reachable machine that is to run it. `records` are the units that changed with it. */
export function judgeUnit(context: Leader, { name }: UnitRecord, records: readonly UnitRecord[]): Finding[] {
  const { placer, view } = context;
  const { machines, placements } = view.state;
  if (view.catalog.globals.has(name)) {
    const meant = [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine));
    const all = meant.map(({ id }) => findingOn(context, name, id));
    const reached = all.filter(({ code }) => code !== "unreachable");
    // A new leader may not have reached any of them yet.
    return reached.length > 0 ? reached : all;
  }
  const finding = findingOn(context, name, placements.get(name)?.machine);
  if (finding.code !== "unplaced") return [finding];
  const refusals = placer.refusals(name);
  // A unit that may still run elsewhere gets a machine after the proof that it does not.
  const isLeaving = refusals.some(({ constraint }) => constraint === "takeover");
  if (refusals.length === 0 || isLeaving || !wouldFit(view, name, records)) return [finding];
  const lines = refusals.map(({ constraint, message }) => `${constraint}: ${message}`);
  return [
    { ...finding, state: "failed", why: `${name} cannot be placed on any machine: ${lines.join("; ")}` },
  ];
}

/** Whether some machine takes the unit with its former contents. If none does, the new contents are not the reason. */
const wouldFit = (view: View, name: string, records: readonly UnitRecord[]): boolean =>
  asIf(view, records.flatMap(formerUnit), () => schedule(view, name).kind === "place");

export const formerUnit = ({ name, trial }: UnitRecord): Unit[] =>
  trial ? [parseUnit(name, trial.former.text, name, trial.former.files)] : [];

/** Carries out the rollouts in the replicated state, so that they continue without the client and under the next leader. */
export interface Rollouts extends Part {
  /** Whether a rollout keeps clients away from the unit on this machine. */
  isWithdrawn(unit: string, machine: string): boolean;
  /** Reverts a rollout. A rollout that is being reverted ends at once. */
  cancel(name: string, key: string): Promise<void>;
}

/** Not everything that a rollout waits for is reported as a change of a unit. */
const LOOK_MS = 100;

type Progress = Partial<RolloutProgress>;
type StepOrder = CommandOf<"rollout-advance">["order"];

export function createRollouts(leader: Leader): Rollouts {
  const { view, clock } = leader;
  /** The rollouts under way, each with its last decision and the time since which that has stood. */
  const followed = new Map<string, { readonly decision: string; readonly sinceMs: number } | undefined>();
  const facts = (): RolloutFacts => ({
    view,
    conditionOf: (unit, machine) => conditionOf(leader, unit, machine),
    isRerouting: () => leader.upstreams.isBusy(),
  });
  const queue = createQueue<{ rollout: Rollout; advance: Advance }>(leader, {
    restMs: [LOOK_MS, 2_000],
    decide: (name) => {
      const rollout = view.state.rollouts.get(name);
      if (!rollout || !isUnderWay(rollout)) {
        followed.delete(name);
        return {};
      }
      const advance = decideRollout(facts(), rollout);
      const decision = JSON.stringify([rollout.id, rollout.serial, advance?.progress]);
      const last = followed.get(name);
      const sinceMs = last?.decision === decision ? last.sinceMs : clock.now();
      followed.set(name, { decision, sinceMs });
      const isDue = advance && !advance.isBlocked && clock.now() - sinceMs >= advance.holdMs;
      return isDue ? { task: { rollout, advance } } : { againMs: LOOK_MS };
    },
    perform: async (_, { rollout, advance: { progress, verifiedOn = [] } }) => {
      await confirmContact(leader, verifiedOn);
      if (progress.stage === "verifying") await beginStep(leader, facts(), rollout, progress);
      else await leader.inTurn(() => agree(leader, rollout, progress));
    },
  });
  return {
    look: () => {
      // A rollout is named after a template, which need not be stored, so the changed units do not reveal it.
      for (const [name, rollout] of view.state.rollouts)
        if (isUnderWay(rollout) && !followed.has(name)) followed.set(name, undefined);
      // The other parts of the leader must have seen the change first.
      if (followed.size > 0) queueMicrotask(() => queue.look([...followed.keys()]));
    },
    isWithdrawn: (unit, machine) =>
      [...followed.keys()].some((name) => {
        const rollout = view.state.rollouts.get(name);
        return rollout && isUnderWay(rollout) && isWithdrawn(facts(), rollout, unit, machine);
      }),
    cancel: (name, key) =>
      leader.inTurn(async () => {
        const rollout = view.state.rollouts.get(name);
        if (view.state.answers.has(key)) return;
        if (!rollout || !isUnderWay(rollout))
          throw new FlotillaError("rollout-not-found", `no rollout of ${name} is in progress`, {
            hint: "list the rollouts with flotillactl rollout status",
          });
        const reason =
          rollout.reason === null ? "cancelled" : `${rollout.reason}; the rollback was cancelled`;
        await agree(leader, rollout, reversal(facts(), rollout, reason), undefined, key);
      }),
    end: queue.end,
  };
}

async function agree(
  { propose }: Leader,
  { name, id, serial }: Rollout,
  progress: Progress,
  order?: StepOrder,
  key?: string,
): Promise<void> {
  resultOf(
    await propose({ kind: "rollout-advance", name, id, serial, progress, ...(order && { order }) }, key),
  );
}

/** Changes or restarts the units of the current step. */
async function beginStep(
  leader: Leader,
  facts: RolloutFacts,
  rollout: Rollout,
  progress: Progress,
): Promise<void> {
  const { view, controllers, inTurn, propose } = leader;
  const { units = [], machine } = rollout.steps[rollout.position] ?? {};
  // A global unit has one generation for all machines, so a restart on a single machine is not recorded.
  if (isRestart(rollout) && machine !== undefined && !progress.steps?.[rollout.position]?.isSkipped)
    for (const unit of units.filter((one) => facts.conditionOf(one, machine)))
      await controllers.get(machine)?.link?.restart(unit);
  await inTurn(async () => {
    let order: StepOrder;
    try {
      order = await orderFor(leader, rollout, units, machine !== undefined);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (rollout.phase === "updating")
        return agree(leader, rollout, reversal(facts, rollout, describeError(error)));
      const reason = `${rollout.reason}; ${units.join(", ")} could not be rolled back: ${describeError(error)}`;
      return agree(leader, rollout, { position: rollout.position + 1, reason });
    }
    await agree(leader, rollout, progress, order);
    const left = orphans(view);
    if (left.length > 0) resultOf(await propose(destroyCommand(view, left)));
  });
}

async function orderFor(
  leader: Leader,
  rollout: Rollout,
  units: readonly string[],
  isGlobal: boolean,
): Promise<StepOrder> {
  const { view } = leader;
  if (isRestart(rollout)) {
    const names = units.filter((unit) => (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive");
    return isGlobal || names.length === 0 ? undefined : restartCommand(view, names);
  }
  const given = units.flatMap((name) => {
    const contents = targetOf(view, rollout, name);
    return contents ? [{ name, text: contents.text, files: contents.files ?? [] }] : [];
  });
  let order: StepOrder;
  const how = { desired: undefined, replace: true, acceptsDataLoss: rollout.acceptsDataLoss };
  if (given.length > 0)
    await submitUnits(leader, given, how, async (submission) => {
      const { onTrial: _, ...untried } = submission;
      // A trial and `again` would concern all machines of a global unit at once.
      order = isGlobal ? { ...untried, again: [] } : rollout.phase === "reverting" ? untried : submission;
      return [];
    });
  return order;
}

/** Judges a unit as the verification of a revision does, but does not wait for a machine to take it. */
export function conditionOf(context: Leader, unit: string, onMachine?: string): Condition {
  const { view, placer } = context;
  const { state } = view;
  const record = state.units.get(unit);
  if (record?.desired !== "launched") return undefined;
  if (onMachine !== undefined) {
    const machine = state.machines.get(onMachine);
    if (!machine) return undefined;
    if (machine.status === "draining") return unreachable(context, unit, onMachine);
    const finding = findingOn(context, unit, onMachine);
    return finding.code === "unreachable" || isGlobalLoadedOn(view, unit, machine) ? finding : undefined;
  }
  const finding = worstOf(judgeUnit(context, record, [record]));
  // A global unit that no machine is eligible for holds nothing up.
  if (!finding) return { ...statusWith("running"), why: "" };
  const refusals = finding.code === "unplaced" && finding.state === "pending" ? placer.refusals(unit) : [];
  const isUnplaceable = refusals.length > 0 && refusals.every(({ constraint }) => constraint !== "takeover");
  return isUnplaceable ? undefined : finding;
}

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly rollouts: Rollouts;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { rank: 300, name: "rollouts", watches: ["units"], create: createRollouts },
    { rank: 360, watches: ["units"], create: createVerifier },
  ],
};
