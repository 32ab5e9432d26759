import { sleep } from "../../clock.ts";
import { isSame } from "../../cluster/shared-contents.ts";
import type { MachineRecord, UnitRecord } from "../../cluster/state.ts";
import { describeError } from "../../error.ts";
import { isGlobalLoadedOn } from "../../schedule/constraint.ts";
import { schedule } from "../../schedule/schedule.ts";
import type { View } from "../../schedule/view.ts";
import { parseUnitName } from "../../unit/name.ts";
import { isPart, parseUnit, type Unit } from "../../unit/unit.ts";
import type { LeaderContext } from "../context.ts";
import type { HealthChecks } from "../health/checks.ts";
import type { MachineController } from "../machines/controller.ts";
import { withUsers } from "../orders/restart-order.ts";
import { asIf, checkGroups } from "../orders/submit-checks.ts";
import type { Placer } from "../placement/placer.ts";
import type { Part } from "../queue.ts";
import type { ReplicaSets } from "../replication/replica-sets.ts";
import { isSettled } from "../replication/standing.ts";
import { awaitChange, type Watchers } from "../watchers.ts";
import { holdsMs } from "./move-progress.ts";

/** A unit that fails so often during one trial has failed, even if systemd restarts it each time. */
const FAILURES_MAX = 3;
export const CANARY_MS = 5_000;
/** Delay before a trial that could not be ended is judged again, in milliseconds. */
const RETRY_MS = 500;

/**
 * Follows running units that got new contents. If these run for a moment, the former contents are removed. If they do not start,
 * the unit gets the former ones back. Both are in the replicated state, so the next leader goes on with it.
 */
export function createTrials(context: TrialContext, watchers: Watchers): Part {
  const { clock, view, propose, log } = context;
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
  const verdictOn = async (since: number): Promise<TrialProgress | undefined> => {
    const judge = () => judgeTrial(context, recordsOf(since));
    for (let failures = 0; ; ) {
      const now = judge();
      if (now.kind === "failed" && ++failures >= FAILURES_MAX) return now;
      const units = recordsOf(since).map(({ name }) => name);
      if (units.length === 0) return undefined;
      const holdMs = now.kind === "up" ? minHealthyMs(view, recordsOf(since)) : holdsMs[now.kind];
      const next = await awaitChange(waiting, units, holdMs, () =>
        judge().kind === now.kind && recordsOf(since).length === units.length ? undefined : "changed",
      );
      if (over.signal.aborted) return undefined;
      // Not everything that counts here is reported as a change.
      const then = judge();
      if (next === undefined && then.kind === now.kind) return then;
    }
  };
  const conclude = async (since: number, verdict: TrialProgress): Promise<void> => {
    const records = recordsOf(since);
    const problem = verdict.kind === "failed" ? whyNotBack(records) : undefined;
    const goesBack = verdict.kind === "failed" && problem === undefined;
    const why = verdict.kind === "failed" ? verdict.why : "started successfully";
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
    while (!over.signal.aborted) {
      const verdict = await verdictOn(since);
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
  return {
    look: (units) => {
      for (const unit of units) {
        const since = view.state.units.get(unit)?.trial?.since;
        if (since === undefined || over.signal.aborted) continue;
        const members = trials.get(since);
        trials.set(since, (members ?? new Set<string>()).add(unit));
        // The other units of the request are in the same change.
        if (!members) queueMicrotask(() => void follow(since).finally(() => trials.delete(since)));
      }
    },
    end: () => over.abort(),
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
    return catalog.get(record.name)?.flotilla.minHealthyMs ?? (isCanary ? CANARY_MS : holdsMs.up);
  });
  return Math.max(...times);
}

/** The progress of a unit with new contents. */
export type TrialProgress =
  | { readonly kind: "under-way" | "up" | "idle" }
  | { readonly kind: "failed"; readonly why: string };

export interface TrialContext extends LeaderContext {
  readonly placer: Placer;
  readonly healthChecks: HealthChecks;
  readonly replicaSets: ReplicaSets;
}

const underWay: TrialProgress = { kind: "under-way" };
const failed = (why: string): TrialProgress => ({ kind: "failed", why });

/** Judges units that got new contents in one request. One failed unit counts for all, then one that is not up yet. */
export function judgeTrial(context: TrialContext, records: readonly UnitRecord[]): TrialProgress {
  const all = records.flatMap((record) => judgeUnit(context, record, records));
  const first = (kind: TrialProgress["kind"]) => all.find((one) => one.kind === kind);
  return first("failed") ?? first("under-way") ?? first("idle") ?? { kind: "up" };
}

function judgeUnit(
  context: TrialContext,
  { name, generation }: UnitRecord,
  records: readonly UnitRecord[],
): TrialProgress[] {
  const { placer, view, controllers } = context;
  const { machines, placements, rests } = view.state;
  if (view.catalog.globals.has(name)) {
    const meant = [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine));
    const judged = meant.filter(({ id }) => controllers.get(id)?.phase === "ready");
    // A new leader may not have reached any of them yet.
    if (judged.length === 0 && meant.length > 0) return [underWay];
    return judged.map((machine) => judgeOn(controllers.get(machine.id), machine, name, generation));
  }
  const placement = placements.get(name);
  const machine = machines.get(placement?.machine ?? "");
  if (placement && machine) {
    if (rests.get(name)?.kind === "done") return [{ kind: "idle" }];
    const progress = judgeOn(controllers.get(machine.id), machine, name, placement.generation);
    return [progress.kind === "up" ? judgeHealth(context, name, machine) : progress];
  }
  const refusals = placer.refusals(name);
  // A unit that may still run elsewhere gets a machine after the proof that it does not.
  const isLeaving = refusals.some(({ constraint }) => constraint === "takeover");
  const isFinal = refusals.length > 0 && !isLeaving && wouldFit(view, name, records);
  const lines = refusals.map(({ constraint, message }) => `${constraint}: ${message}`);
  return [isFinal ? failed(`${name} cannot be placed on any machine: ${lines.join("; ")}`) : underWay];
}

/** Whether some machine takes the unit with its former contents. If none does, the new contents are not the reason. */
const wouldFit = (view: View, name: string, records: readonly UnitRecord[]): boolean =>
  asIf(view, records.flatMap(formerUnit), () => schedule(view, name).kind === "place");

export const formerUnit = ({ name, trial }: UnitRecord): Unit[] =>
  trial ? [parseUnit(name, trial.former.text, name, trial.former.files)] : [];

/** A unit with HealthCheck= is up once a check has succeeded, and an instance of a replica set once it is in sync. */
function judgeHealth(
  { healthChecks, replicaSets }: TrialContext,
  unit: string,
  { address }: MachineRecord,
): TrialProgress {
  const role = replicaSets.standing(unit)?.role;
  if (role && !isSettled(role)) return underWay;
  const { health = "healthy", reason = null } = healthChecks.of(unit) ?? {};
  if (health === "unhealthy")
    return failed(`${unit} is unhealthy on ${address}: ${reason ?? "health check failed"}`);
  return health === "healthy" ? { kind: "up" } : underWay;
}

export function judgeOn(
  controller: MachineController | undefined,
  { address }: MachineRecord,
  unit: string,
  generation: number,
): TrialProgress {
  const seen = controller?.units?.of(unit);
  const problem = controller?.unitProblem(unit);
  if (problem !== undefined) return failed(`${unit} failed on ${address}: ${problem}`);
  if (!seen || seen.started !== generation) return underWay;
  const { load = "loaded", sub = "" } = seen.state ?? {};
  if (seen.active === "failed" || sub === "auto-restart")
    return failed(
      `${unit} failed on ${address}: systemd reports load=${load}, active=${seen.active}, sub=${sub}`,
    );
  if (seen.isStarting) return underWay;
  return seen.active === "active" ? { kind: "up" } : seen.active === "inactive" ? { kind: "idle" } : underWay;
}
