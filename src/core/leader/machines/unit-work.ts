// Brings one unit on one connected machine to its desired state, which the code calls settling it. The loop plans
// (../../reconcile/plan.ts), executes the first step, and plans again. It ends when no step is left, or when the unit
// must wait for another one, which wakes it later. unit-queue.ts calls it, and retries after a failure.

import { sleep } from "../../../util/clock.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Decision, PlacementRefs } from "../../cluster/command.ts";
import { awaitedMachines } from "../../cluster/restore.ts";
import { hooksOf } from "../../feature.ts";
import { isLeaseTarget } from "../../lease/paths.ts";
import type { MachineLink } from "../../machine/link.ts";
import { createExecutor } from "../../reconcile/execute.ts";
import type { ConnectedMachine, FailureFile } from "../../reconcile/hooks.ts";
import { createFailedSteps } from "../../reconcile/observed-units.ts";
import { checkOwner } from "../../reconcile/own-files.ts";
import { isAlive, plan, type Step } from "../../reconcile/plan.ts";
import { openReload, openRequest } from "../../reconcile/requests.ts";
import { startDependencies } from "../../reconcile/second-start.ts";
import { finalRuns, type Wanted, wantedOn } from "../../reconcile/wanted.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { whyReserved } from "../../schedule/hooks.ts";
import { implicitInstances } from "../../schedule/implicit-instances.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted } from "../../schedule/wanted.ts";
import type { LeaderContext } from "../context.ts";
import { proposeUntilTaken, resultOf } from "../propose.ts";
import { createDependentRestarts, restartsAfter } from "./dependents.ts";
import { createClasses } from "./guards.ts";
import { createTimerStamps, leaseDecision } from "./timers.ts";
import type { UnitQueue } from "./unit-queue.ts";
import { createUnusedUnits } from "./unused-units.ts";

/** The maximum number of consecutive steps for one unit. More means that two steps undo each other. */
const STEPS_MAX = 30;

/** How long an unfenced unit waits for its new placement, in milliseconds. */
const PLACE_MS = 500;

const STOPS: readonly Step["do"][] = ["stop", "stop-once", "stop-unused"];
const STARTS: readonly Step["do"][] = ["start", "restart", "start-dependencies"];

export interface UnitWork {
  /** Executes the steps for a unit until none is left, or the unit must wait for another one. */
  settle(unit: string): Promise<void>;
  /** Like `settle`, but ignores [X-Flotilla] After=. */
  settleNow(unit: string): Promise<void>;
  /** The unit that `unit` waits for. */
  waitsFor(unit: string): string | undefined;
  /** Wakes the units that wait for `unit`. */
  wake(unit: string): void;
}

interface UnitWorkOptions extends ConnectedMachine {
  /** A start that did not happen is tried again later. */
  readonly tries: Pick<UnitQueue, "fail" | "succeed" | "explain">;
  readonly onWake: (unit: string) => void;
}

const removalChecks = () =>
  hooksOf("scripts")
    .flatMap((hooks) => hooks.beforeRemovalStep ?? [])
    .reverse();

export function createUnitWork(options: UnitWorkOptions): UnitWork {
  const { context, machineId, link, observedUnits, tries, onWake } = options;
  const { clock, view, log } = context;
  const waiting = new Map<string, string>();
  const classes = createClasses(link);
  const failedSteps = createFailedSteps(link, observedUnits);
  const unused = createUnusedUnits(options, onWake);
  const stamps = createTimerStamps(context, machineId, link, observedUnits);

  const { decide, renewGeneration, execute } = createSteps(options);

  // A stop takes several round trips. If a user started meanwhile, systemd would stop it too, and nobody would start it again.
  const beingStopped = new Set<string>();

  const isPrepared = (unit: string): boolean =>
    !beingStopped.has(unit) && !stamps.isMissing(unit) && isPreparedOn(unit, options);

  const isPreparedFor = (wanted: Wanted) => (other: string) =>
    isPrepared(other) ||
    (wanted.kind !== "absent" && failedSteps.has(other) && !!wanted.optional?.includes(other));

  const wake = (unit: string): void => {
    for (const [waiter, awaited] of waiting) if (awaited === unit) onWake(waiter);
  };

  const restartDependents = createDependentRestarts(options, renewGeneration, onWake);

  const perform = async (unit: string, wanted: Wanted, step: Step): Promise<void> => {
    if (await checkOwner(link, observedUnits, unit, step)) return;

    log("debug", `${step.do}: ${step.reason}`, { machine: machineId, unit });
    if (wanted.kind !== "absent") await restartDependents(unit, wanted, step);
    else for (const check of removalChecks()) await check(options, unit);

    const isDeparture = step.do === "stop" && (wanted.kind === "absent" || wanted.kind === "loaded");
    if (isDeparture || step.do === "stop-unused") await unused.announce(unit, wanted, step);

    if (step.do === "push") await preparePush(options, execute, unit, step);
    await execute(unit, step).catch((error) => failedSteps.note(unit, step, error));
  };

  const settle = async (unit: string, isOrdered: boolean): Promise<void> => {
    if (isOrdered && isReturning(view, machineId, unit)) await sleep(clock, PLACE_MS);
    if (failedSteps.has(unit)) await failedSteps.reread(unit);
    const isNew = observedUnits.of(unit).text === undefined;
    let mayWait = isOrdered;

    // What is wanted may have changed during the last step, so the next one is planned again.
    for (let count = 0; count < STEPS_MAX; count++) {
      const wanted = wantedOn(view, machineId, unit);
      if (wanted.kind !== "absent" && wanted.delayS !== undefined && !classes.isOpen(wanted.delayS)) {
        await classes.open(wanted.delayS);
        continue;
      }

      const { steps, waitsFor } = plan(wanted, observedUnits.of(unit), isPreparedFor(wanted));
      const step = steps[0] ?? (wanted.kind === "absent" ? undefined : unused.stepFor(unit, isNew));
      unused.review(unit);

      if (step?.do === "stop-unused" && !(await unused.mayStop(unit))) continue;

      // A global unit has no release.
      const isLeaving = step?.do === "release" || (step?.do === "remove" && steps.length === 1);
      const stopping = mayWait && isLeaving && unused.untilStopped(unit);
      if (stopping) {
        mayWait = false;
        await stopping;
        continue;
      }

      if (stamps.isDue(unit, step)) {
        await stamps.exchange(unit, step);
        wake(unit);
        continue;
      }

      const notes = step && STARTS.includes(step.do) ? unused.beforeStart(unit) : [];
      if (notes.length > 0) {
        await Promise.all(notes.map(([other, note]) => execute(other, note)));
        for (const [other] of notes) onWake(other);
        continue;
      }

      const predecessor = isOrdered && step ? predecessorOf(options, unit, step, failedSteps.has) : undefined;
      const waitedFor = waiting.get(unit);
      const awaited = predecessor ?? waitsFor;

      if (awaited === undefined) waiting.delete(unit);
      else waiting.set(unit, awaited);

      if (!step && isUnfenced(view, machineId, unit) && (wanted.kind === "absent" || wanted.exclusive)) {
        await decide(unit, { kind: "caught", machine: machineId, bootId: link.inventory.bootId, unit });
      }

      // A refusal needs no handling: the placement has changed, and so the unit is settled again.
      const finding = (!step || predecessor !== undefined) && findingOf(options, unit, wanted, step);
      if (finding) await context.propose(finding);

      // Once the unit is gone, its failures do not count for its next start here.
      if (!step && wanted.kind === "absent") tries.succeed(unit);
      if (!step) return context.observed([unit]);
      if (predecessor !== undefined) return waitedFor === predecessor ? undefined : context.observed([unit]);

      if (STOPS.includes(step.do)) beingStopped.add(unit);
      await perform(unit, wanted, step).finally(() => {
        beingStopped.delete(unit);
        wake(unit);
      });
    }

    throw new FlotillaError("unit-unsettled", `desired state not reached in ${STEPS_MAX} steps`, {
      at: unit,
    });
  };

  return {
    settle: (unit) => settle(unit, true),
    settleNow: (unit) => settle(unit, false),
    waitsFor: (unit) => waiting.get(unit),
    wake,
  };
}

async function preparePush(
  options: UnitWorkOptions,
  execute: (unit: string, step: Step) => Promise<void>,
  unit: string,
  { dropIn, reason }: Extract<Step, { do: "push" }>,
): Promise<void> {
  const { link, observedUnits } = options;
  for (const { beforeInstallation } of hooksOf("scripts")) {
    if (beforeInstallation) await beforeInstallation(options, unit);
  }

  const dropIns = { before: observedUnits.of(unit).dropIn, after: dropIn };
  for (const { beforePush } of hooksOf("scripts")) {
    if (beforePush) await beforePush(link, dropIns, () => execute(unit, { do: "stop", reason }));
  }
}

function isPreparedOn(
  unit: string,
  { context: { view }, machineId, observedUnits }: UnitWorkOptions,
): boolean {
  // After a restore the lease may still be the old cluster's.
  if (isLeaseTarget(unit)) {
    return awaitedMachines(view.state).length === 0 && observedUnits.of(unit).active === "active";
  }

  if (!view.state.units.has(unit) && !implicitInstances(view.catalog).has(unit)) return true;

  const wanted = wantedOn(view, machineId, unit);
  if (wanted.kind === "absent" || whyReserved(view, unit)) return false;

  const seen = observedUnits.of(unit);
  const isPushed = seen.text === wanted.text && seen.dropIn === wanted.dropIn;

  // A run that began before the request is noted would be ended by it. One that is about to be restarted is ended anyway.
  const request = wanted.kind === "needed" ? openRequest(wanted.requests, seen)?.kind : undefined;
  const isAwaitingRequest = request === "stop" || (request === "restart" && !isAlive(seen));
  return isPushed && !isAwaitingRequest && (!wanted.exclusive || seen.gate === wanted.generation);
}

/** The executor of steps, and the commands to the cluster that steps lead to. */
function createSteps(options: UnitWorkOptions) {
  const { context, machineId, link, observedUnits, tries } = options;
  const { clock, view, propose } = context;

  const decide = async (unit: string, decision: Decision): Promise<void> =>
    void resultOf(await propose(decision), unit);

  const refOf = (unit: string, generation: number) => ({
    machine: machineId,
    bootId: link.inventory.bootId,
    units: [{ unit, generation }],
  });

  const renewGeneration = (unit: string, generation: number, reason: string): Promise<void> => {
    const { fenced, fencedAt } = observedUnits.of(unit);
    const isDated = fenced === generation && fencedAt !== undefined;
    return decide(unit, {
      kind: "renew-generation",
      held: refOf(unit, generation),
      reason,
      ...(isDated && { fencedAt }),
    });
  };

  const execute = createExecutor(clock, link, observedUnits, {
    release: (unit, generation, isLoose) =>
      decide(unit, {
        kind: "release",
        ...(isLoose && { isLoose }),
        ...finalRunsAfter(view, unit, machineId),
        held: refOf(unit, generation),
        proof: { kind: "stopped", machine: machineId, bootId: link.inventory.bootId },
      }),
    renewGeneration,
    startSucceeded: async (unit, generation) => {
      tries.succeed(unit);
      context.observed([unit]);
      await recordCompletion(context, unit, refOf(unit, generation));
    },
    startEnded: (unit) => context.observed([unit]),
    reloadEnded: (unit, generation, error) => endReload(options, unit, generation, error),
    startDependencies: (unit) => startDependencies(view, link, observedUnits, unit),
    startFailed: (unit, generation, error, previous) => {
      const wanted = wantedOn(view, machineId, unit);

      // The failure of a superseded start says nothing about the start that follows it.
      if (wanted.kind === "launched" && wanted.generation !== generation) resetStartLimits(unit, options);
      else tryLater(unit, error, options, previous);
    },
  });

  return { decide, renewGeneration, execute };
}

/** A failed reload is tried again like a failed start, unless a rollback or another release has superseded it. */
function endReload(options: UnitWorkOptions, unit: string, generation: number, error: unknown): void {
  const { context, machineId, observedUnits, tries } = options;
  const wanted = wantedOn(context.view, machineId, unit);
  const isOpen =
    wanted.kind !== "absent" && openReload(wanted.requests, observedUnits.of(unit)) === generation;

  const prepare = (): void => {
    if (observedUnits.of(unit).reloading === generation) observedUnits.note(unit, { reloading: undefined });
  };

  if (error === undefined) tries.succeed(unit);
  else if (isOpen) tries.fail(unit, describeError(error), prepare, "reload-failed");
  context.observed([unit]);
}

/** What the cluster has to record about a unit that is settled, or that waits to take `step`. */
function findingOf(
  { context, machineId, observedUnits }: ConnectedMachine,
  unit: string,
  wanted: Wanted,
  step: Step | undefined,
): Decision | undefined {
  if (wanted.kind === "absent" || observedUnits.of(unit).isForeign) return undefined;
  return (
    context.order.waitDecision(unit, machineId) ??
    (step ? undefined : leaseDecision(context.view, unit, machineId))
  );
}

/** Whether the unit may still run on the machine without a lease. `loose` is the stored name of these units. */
const isUnfenced = ({ state }: View, machine: string, unit: string): boolean =>
  state.loose.get(machine)?.includes(unit) === true;

/** Whether the unit kept running while its machine was lost, and may soon be placed there again. */
const isReturning = (view: View, machine: string, unit: string): boolean =>
  isUnfenced(view, machine, unit) &&
  isWanted(view, unit) &&
  !view.state.placements.has(unit) &&
  !view.catalog.globals.has(unit);

/** The units that have a final run after `unit` has stopped. They start again with its release. */
function finalRunsAfter(view: View, unit: string, machine: string): { again?: readonly string[] } {
  const again = finalRuns()?.after(view, unit, machine) ?? [];
  return again.length > 0 ? { again } : {};
}

/** The unit that this step has to wait for by After=. The predecessor wakes `unit` later. */
function predecessorOf(
  machine: ConnectedMachine,
  unit: string,
  step: Step,
  hasFailed: (unit: string) => boolean,
): string | undefined {
  const { context, machineId } = machine;
  if (step.do === "start" || step.do === "restart") {
    return (
      context.order.startsAfter(unit, machineId) ??
      context.order.queuesAfter(unit, machineId) ??
      (step.exclusive ? undefined : restartsAfter(machine, unit, step, hasFailed))
    );
  }

  const isEnd = ["ungate", "stop", "stop-once", "remove"].includes(step.do);
  return isEnd ? context.order.stopsAfter(unit, machineId) : undefined;
}

function tryLater(unit: string, error: unknown, options: UnitWorkOptions, previous?: number): void {
  const { observedUnits, tries } = options;
  const { started } = observedUnits.of(unit);
  const problem = describeError(error);

  // Until the next try the unit counts as started. Otherwise each signal of the failure would lead to a new try at once.
  const prepare = (): void => {
    if (observedUnits.of(unit).started === started) {
      observedUnits.note(unit, { started: previous, asked: undefined });
    }

    resetStartLimits(unit, options);
  };

  tries.fail(unit, problem, prepare, error instanceof FlotillaError ? error.code : undefined);
  void rereadState(unit, options);

  void explainStart(options, unit).then((cause) =>
    tries.explain(
      unit,
      problem,
      cause ? `${cause.unit}: ${cause.code}: ${cause.message}` : problem,
      cause?.code,
    ),
  );
}

/** Resets failed units that `unit` requires: after too many failures systemd does not start them again. */
function resetStartLimits(unit: string, { context, link, observedUnits, machineId }: UnitWorkOptions): void {
  for (const needed of closureOf(unit, context.view.catalog.requirements)) {
    if (observedUnits.of(needed).active === "failed") {
      link
        .resetFailed(needed)
        .catch((error) => context.log("debug", describeError(error), { machine: machineId, unit }));
    }
  }
}

/** Records that a run-once unit has completed, so that it starts on no machine again. */
async function recordCompletion(context: LeaderContext, unit: string, placed: PlacementRefs): Promise<void> {
  const { view, log } = context;
  const runsOnce = view.catalog.get(unit)?.runsOnce && view.state.units.get(unit)?.desired === "launched";
  const counts = runsOnce && view.state.placements.has(unit);
  if (!counts) return;

  // Refused if the unit was placed or started again meanwhile: then the new start counts.
  const answer = await proposeUntilTaken(context, { kind: "done", held: placed });
  if (!answer.ok) {
    log("info", `could not record the unit's completion: ${answer.message}`, {
      machine: placed.machine,
      unit,
    });
  }
}

/** Reads a unit's state again. Signals lack the load state, which explains why systemd refused the unit. */
const rereadState = (unit: string, { context, link, observedUnits }: UnitWorkOptions) =>
  link.states([unit]).then(
    ([state]) => {
      if (state) observedUnits.noteState(state);
      context.observed([unit]);
    },
    () => {}, // The connection is gone.
  );

/** The number of polls for the cause of a failed start, and their interval in milliseconds. */
const POLLS_MAX = 15;
const POLL_MS = 200;

/** What a required unit has reported about its failure. */
type StartFailure = Readonly<Record<"unit" | "code" | "message", string>>;

/**
 * Finds the cause of a failed start in the failure files of the required units; undefined: none has one. systemd reports only
 * that a dependency has failed, and does so before that unit has ended.
 */
async function explainStart(
  { context: { clock, view }, link, observedUnits }: ConnectedMachine,
  unit: string,
): Promise<StartFailure | undefined> {
  const files = closureOf(unit, view.catalog.requirements)
    .flatMap((unit) =>
      hooksOf("scripts")
        .flatMap((hooks) => hooks.failureFile?.(view, unit) ?? [])
        .map((file) => ({ ...file, unit })),
    )
    .sort((a, b) => (a.rank ?? 0) - (b.rank ?? 0));

  for (let count = 0; count < POLLS_MAX && files.length > 0; count++) {
    const failed = files.filter((file) => observedUnits.of(file.unit).active === "failed");
    const cause = await readFailure(link, failed).catch(() => undefined); // The connection is gone.
    if (cause) return cause;

    await sleep(clock, POLL_MS);
  }

  return undefined;
}

async function readFailure(
  link: MachineLink,
  files: readonly (FailureFile & { readonly unit: string })[],
): Promise<StartFailure | undefined> {
  for (const { unit, path, parse } of files) {
    const text = (await link.readFiles([path])).get(path);
    if (!text) continue;

    const [first = "", second = ""] = text.split("\n");
    const { code, message } = parse?.(text) ?? { code: first, message: second };
    if (code) return { unit, code, message };
  }

  return undefined;
}
