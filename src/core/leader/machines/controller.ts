// Machines have no agent, so the leader does all work on them over SSH. It runs one controller for each machine, which
// keeps a connection open, renews the lease and reconciles the units. Start at `createMachineController`.
//
// A controller's state is `phase`:
//
//   connecting  The machine has not been ready under this leader yet.
//   ready       Its lease is renewed and its units are reconciled. It becomes `away` when the connection ends or is silent.
//   away        The controller reconnects with a growing delay. The former connection may still renew the lease.
//
// A new connection leads to `ready` in these steps: register (`context.connect`), confirm the leadership and read the units
// (`setUpMachine`), then withdraw any suspicion, stop misplaced units and start the guards (`prepareMachine`).

import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Decision } from "../../cluster/command.ts";
import { isObeying, isShuttingDown } from "../../cluster/machines.ts";
import { isAwaited } from "../../cluster/restore.ts";
import type { ClusterState, MachineRecord, Placement } from "../../cluster/state.ts";
import { changeGenerationOf } from "../../cluster/unit-requests.ts";
import { hooksOf } from "../../feature.ts";
import { classFiles, machineFiles, needrestartFile } from "../../lease/machine-files.ts";
import { type DelayClass, delayClassIn, isLeaseTarget, namesOf } from "../../lease/paths.ts";
import type { Inventory, MachineLink, Registration, UnitState } from "../../machine/link.ts";
import { memoryProtectionFiles } from "../../machine/memory-protection.ts";
import { shutdownFiles } from "../../machine/systemd/shutdown.ts";
import { isAnyAt } from "../../raft/address.ts";
import { areAsPushed } from "../../reconcile/execute.ts";
import type { ConnectedMachine } from "../../reconcile/hooks.ts";
import { type ObservedUnits, observeUnits } from "../../reconcile/observed-units.ts";
import { isGuarded, isRunning } from "../../reconcile/plan.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import { recordOn, type View } from "../../schedule/view.ts";
import { templatesOn, unitsWithNextMachine } from "../../schedule/wanted.ts";
import type { LeaderContext } from "../context.ts";
import { placementsByBoot, readUnitsMsMax } from "../decisions/machine-loss.ts";
import type { ObservedMachine } from "../decisions/situation.ts";
import { proposeUntilTaken, resultOf } from "../propose.ts";
import { createContact, silenceOf, withdrawEarly } from "./contact.ts";
import { startGuards } from "./guards.ts";
import { Lapse, type MachineLease } from "./lease.ts";
import { keepConnecting, type Serve } from "./reconnection.ts";
import { createUnitQueue, type UnitQueue } from "./unit-queue.ts";
import { createUnitWork, type UnitWork } from "./unit-work.ts";

/** How long a machine may take to become ready before its connection is closed, in milliseconds. */
const setupLimitMs = ({ lease }: ClusterState): number => Math.max(15_000, 5 * lease.ttlMs);

/** Maintains the connection to one machine, renews its lease, and reconciles its units. */
export interface MachineController extends ObservedMachine {
  readonly machine: string;
  readonly lease: MachineLease;
  /** The connection, for work other than the lease and the units; undefined while the machine is not ready. */
  readonly link: MachineLink | undefined;
  /** The last attempt to connect found another host at the machine's address. */
  readonly isReplaced?: boolean;
  /** Reconciles a unit. */
  settle(unit: string): void;
  /** Tries a unit again at once, because the reason for its last failure is gone. */
  hurry(unit: string): void;
  unitProblem(unit: string): string | undefined;
  waitsFor(unit: string): string | undefined;
  /** Reconnects, to repeat the work that is done only when a connection is set up. The lease is not interrupted. */
  renew(reason: string): void;
  /** Reconnects if the machine is suspect, which withdraws the suspicion. */
  checkSuspicion(): void;
  /** Lets the machine shut down, because its units have left it. */
  allowShutdown(): void;
  end(): void;
}

/** The mutable observations of a machine. */
type Observation = {
  -readonly [Key in keyof Omit<
    ObservedMachine,
    "lease" | "unitProblem" | "unitProblemCode"
  >]: MachineController[Key];
} & { link: MachineController["link"] };

const initialObservation = ({ clock, leaderlessSince }: LeaderContext): Observation => ({
  phase: "connecting",
  keptSinceMs: clock.now(),
  silentSince: leaderlessSince ?? clock.wall(),
  obeysSinceMs: undefined,
  toleratedUntilMs: 0,
  problem: undefined,
  capacity: undefined,
  units: undefined,
  link: undefined,
});

const readyObservation = (link: MachineLink, units: ObservedUnits): Partial<Observation> => ({
  phase: "ready",
  problem: undefined,
  link,
  units,
});

/** The units whose status changes when the machine goes away. */
const affectedUnits = (view: View, { machine, phase, units }: MachineController): string[] =>
  phase === "connecting"
    ? [...view.placedOn(machine), ...view.catalog.globals, ...(view.state.loose.get(machine) ?? [])]
    : [...(units?.units() ?? [])];

/**
 * Throws "machine-waits" for a machine of the old cluster that has not been adopted since a restore. Such a machine may accept
 * this cluster after one reboot, and return to the old cluster after the next.
 */
function refuseUnadopted(state: ClusterState, { id, adoptedFrom }: MachineRecord): void {
  if (adoptedFrom !== null || !isAwaited(state, id)) return;
  const message = `the machine is waiting to be adopted from cluster ${state.restored?.from}; run flotillactl machine adopt --all, or machine confirm-dead if it is lost`;
  throw new FlotillaError("machine-waits", message, { at: id });
}

interface MachineEvents {
  /** The machine's lease may be renewed from now on. */
  onRenewable(controller: MachineController): void;
  /** A connection was lost or could not be made. A short interruption does not count. */
  onAway(machine: string): void;
}

export function createMachineController(
  machineId: string,
  context: LeaderContext,
  events: MachineEvents,
): MachineController {
  const { view, log } = context;
  const over = new AbortController();
  const seen = initialObservation(context);
  const limitMs = (): number => setupLimitMs(view.state);
  const onAway = () => over.signal.aborted || events.onAway(machineId);
  const contact = createContact({ context, machineId, seen, limitMs, onAway });
  const { lease } = contact;
  const turn = context.setupQueue();

  /** The current connection, ready or not. */
  let link: MachineLink | undefined;
  let control: UnitControl | undefined;

  const serve: Serve = async (machine, attempt) => {
    refuseUnadopted(view.state, machine);

    const onRegistered = async (to: Registration): Promise<void> => {
      attempt.isRegistered = true;
      contact.registered(to);

      const mayBeSuspect = seen.phase === "away" || !isUp(view, machineId);
      if (
        mayBeSuspect &&
        !attempt.followsFailedSetup &&
        runsOnlyAssignedUnits(view, machineId, to.inventory)
      ) {
        await withdrawEarly(context, to);
      }

      if (attempt.isRegistered) await renewAtOnce(context, machineId, to, renewOver, turn.wait);
    };

    const to = await context.connect(machine, over.signal, onRegistered, attempt.isSilent);
    link = to;
    seen.capacity = to.inventory.capacity;

    const settingUp = setUpMachine(context, machineId, to, attempt.lapsed, () => renewOver(to.registration));
    becomeReady(await withSetupLimit(settingUp, to, machineId, context), to);

    const reason = await to.closed;
    if (reason.code === "dbus-closed") contact.tolerate();
    return reason;
  };

  const renewOver = (to: Registration): void => {
    lease.use(to);
    events.onRenewable(controller);
  };

  const becomeReady = (prepared: UnitControl, to: MachineLink): void => {
    turn.leave();
    control = prepared;
    contact.ready(to);
    Object.assign(seen, readyObservation(to, prepared.observedUnits));
    renewOver(to.registration);
    lease.guarded();
    log("info", "ready", { machine: machineId });

    const units = beginUnitWork({ context, machineId, link: to, ...prepared }, controller);
    checkSuspicion();
    context.observed(units);
  };

  const becomeAway = (): void => {
    context.firstRound.done(machineId);
    turn.leave();
    link?.close();
    control?.queue.end();

    const units = over.signal.aborted && !control ? [] : affectedUnits(view, controller);
    link = control = seen.link = seen.units = seen.capacity = undefined;
    seen.phase = "away";
    contact.lost();
    context.observed(units);
  };

  // A failover to this machine does not wait for the setup of others.
  const skipQueueFor = (unit: string) => view.placedOn(machineId).has(unit) && turn.leave();

  const checkSuspicion = () =>
    control ? withdrawSuspicion(context, machineId, link) : isUp(view, machineId) || turn.leave();

  queueMicrotask(() => void keepConnecting({ context, machineId, seen, serve, becomeAway }, over.signal));

  const controller: MachineController = Object.assign(seen, {
    machine: machineId,
    lease,
    checkSuspicion,
    settle: (unit: string) => (control ? control.queue.settle(unit) : skipQueueFor(unit)),
    hurry: (unit: string) => control?.queue.hurry(unit),
    unitProblem: (unit: string) => control?.queue.problem(unit),
    unitProblemCode: (unit: string) => control?.queue.problemCode(unit),
    waitsFor: (unit: string) => control?.work.waitsFor(unit),
    renew: (message: string) => link && contact.replace(link, message),
    allowShutdown: () => link?.allowShutdown(),
    end: () => {
      over.abort();
      contact.end();
      becomeAway();
    },
  });

  return controller;
}

/** Tells the features that the machine is ready, and reconciles its units. Returns these units. */
function beginUnitWork(connected: ConnectedMachine, controller: MachineController): Set<string> {
  const { context, machineId, observedUnits } = connected;
  for (const hooks of hooksOf("scripts")) hooks.onReady?.(connected, controller);

  const units = unitsOf(context.view, machineId, observedUnits);
  for (const unit of units) controller.settle(unit);
  return units;
}

/** Returns a function that creates or ends the controllers of machines, to match the state. */
export const syncControllers =
  (context: LeaderContext, controllers: Map<string, MachineController>, events: MachineEvents) =>
  (machines: Iterable<string>): void => {
    for (const id of machines) {
      const isKnown = context.view.state.machines.has(id);
      if (isKnown === controllers.has(id)) continue;

      if (isKnown) {
        controllers.set(id, createMachineController(id, context, events));
      } else {
        controllers.get(id)?.end();
        controllers.delete(id);
      }
    }
  };

/** Reconnects if the machine became suspect just before it was ready. The new connection withdraws the suspicion. */
function withdrawSuspicion({ view }: LeaderContext, machineId: string, link: MachineLink | undefined): void {
  const machine = view.state.machines.get(machineId);
  if (machine && !isObeying(machine)) {
    link?.close(new FlotillaError("suspected", `the machine is ${machine.status}`, { at: machineId }));
  }
}

/** Renews the lease early if only assigned units run on the machine, so that it does not expire during the setup. */
async function renewAtOnce(
  { view, firstRound }: LeaderContext,
  machineId: string,
  to: Registration,
  renewOver: (to: Registration) => void,
  waitForTurn: () => Promise<void>,
): Promise<void> {
  if (!runsOnlyAssignedUnits(view, machineId, to.inventory)) return firstRound.done(machineId);

  renewOver(to);
  await firstRound.over;

  // A machine that is still suspect is not renewed before its setup, and one that shuts down has no time to wait.
  if (isUp(view, machineId)) await waitForTurn();
}

const isUp = ({ state }: View, machine: string): boolean => state.machines.get(machine)?.status === "up";

/** Closes the connection if the machine takes too long. If its systemd hangs, no D-Bus call is answered. */
function withSetupLimit<T>(
  settingUp: Promise<T>,
  link: MachineLink,
  at: string,
  { clock, view }: LeaderContext,
): Promise<T> {
  const limitMs = Math.max(setupLimitMs(view.state), 2 * readUnitsMsMax(view, at));
  const late = new FlotillaError("machine-slow", `the machine did not become ready within ${limitMs} ms`, {
    at,
  });
  return settingUp.finally(clock.after(limitMs, () => link.close(late)));
}

/** The units that are on the machine or may have to be. */
function unitsOf(view: View, machine: string, observedUnits: ObservedUnits): Set<string> {
  return new Set([
    ...observedUnits.units(),
    ...view.placedOn(machine),
    ...view.catalog.globals,
    ...unitsWithNextMachine(view),
    ...templatesOn(view, machine),
    ...(view.state.loose.get(machine) ?? []),
  ]);
}

/** Observes and reconciles the units of a ready machine, over one connection. */
interface UnitControl {
  readonly observedUnits: ObservedUnits;
  readonly queue: UnitQueue;
  readonly work: UnitWork;
}

/**
 * Makes a machine ready over a new connection: reads its units, and removes what must not run there. Rejects if that fails. If
 * the machine still holds its lease, `onLeaseActive` is called earlier, as soon as the lease may be renewed.
 */
export async function setUpMachine(
  context: LeaderContext,
  machineId: string,
  link: MachineLink,
  lapsed: readonly DelayClass[],
  onLeaseActive: () => void,
): Promise<UnitControl> {
  const { clock, log } = context;

  // Before this confirmation, which follows the registration, nothing on the machine is changed (lease.md, rule 8).
  await context.confirm();
  expectMachine(link, machineId);

  let control: UnitControl | undefined;
  const activeTargets = new Set<string>();

  const onState = (state: UnitState): void => {
    const { name, active } = state;
    if (control?.observedUnits.has(name)) {
      control.queue.settle(name);
      context.observed([name]);
    }

    for (const { hostUnits } of hooksOf("scripts")) hostUnits?.get(name)?.(context, link, state);
    if (!isLeaseTarget(name)) return;

    // The guards have fenced the machine, or are about to. What is known of its gates and units is out of date.
    if (active !== "active" && activeTargets.delete(name)) {
      link.close(new Lapse("the machine's lease has expired", machineId, [delayClassIn(name)]));
    }

    if (active !== "active") return;
    activeTargets.add(name);
    control?.work.wake(name);
  };

  followShutdown(context, link);
  const observedUnits = await observeUnits(link, (delayS) => lapsed.includes(delayS), onState, clock);
  for (const { target } of [undefined, ...link.classes].map(namesOf)) {
    if (observedUnits.of(target).active === "active") activeTargets.add(target);
  }

  const work = createUnitWork({
    context,
    machineId,
    link,
    observedUnits,
    tries: {
      fail: (unit, problem, prepare, code) => control?.queue.fail(unit, problem, prepare, code),
      explain: (unit, problem, why, code) => {
        control?.queue.explain(unit, problem, why, code);
        context.observed([unit]);
      },
      succeed: (unit) => control?.queue.succeed(unit),
    },
    onWake: (unit) => control?.queue.settle(unit),
  });

  const onProblem = (unit: string, error: unknown): string => {
    log("warning", describeError(error), { machine: machineId, unit });
    context.observed([unit]);
    return describeError(error);
  };

  const generationOf = (unit: string): number | undefined => {
    const record = recordOn(context.view.state, unit, machineId);
    return record && changeGenerationOf(record);
  };

  const queue = createUnitQueue(clock, work.settle, onProblem, generationOf);

  // Until the machine is ready, signals start no other work: two tasks for one unit would undo each other, and nothing would end
  // them if the machine does not become ready.
  await prepareMachine({ context, machineId, link, observedUnits, settle: work.settleNow, onLeaseActive });
  control = { observedUnits, queue, work };
  return control;
}

/** Reports when the machine begins or cancels a shutdown. After a lost connection the next one asks for it again. */
function followShutdown(context: LeaderContext, link: MachineLink): void {
  const { machineId, bootId } = link.inventory;
  let last: boolean | undefined;
  link.onShutdown((isComing) => {
    last = isComing;
    const kind = isComing ? "drain" : "machine-up";
    proposeUntilTaken(context, { kind, machine: machineId, bootId }, () => last === isComing).catch((error) =>
      context.log("info", describeError(error), { machine: machineId }),
    );
  });

  void link.closed.then(() => {
    last = undefined;
  });
}

export function expectMachine({ inventory }: MachineLink, machineId: string): void {
  if (inventory.machineId === machineId) return;

  throw new FlotillaError(
    "machine-id-changed",
    `the host reports a different machine ID, ${inventory.machineId}`,
    {
      at: machineId,
      hint: "check that two machines do not share the address; if the machine was reinstalled, remove it and add it again",
    },
  );
}

interface PrepareOptions extends ConnectedMachine {
  readonly settle: (unit: string) => Promise<void>;
  /** Called as soon as the lease may be renewed, so that it does not expire during the remaining steps. */
  readonly onLeaseActive: () => void;
}

/**
 * Makes a machine ready for its units: releases the units of earlier boots, stops exclusive units that must not run there
 * (lease.md, rule 11), and starts the guards.
 */
async function prepareMachine(options: PrepareOptions): Promise<void> {
  const { context, machineId, link, observedUnits } = options;
  await admit(options);

  const isAwaitedHere = isAwaited(context.view.state, machineId);
  const found = isAwaitedHere ? running(observedUnits) : [];
  await stopMisplacedUnits(options, isAwaitedHere);

  const { bootId } = link.inventory;
  if (isAwaitedHere) await decide(context, { kind: "account", machine: machineId, bootId, found }, machineId);

  const targets = [undefined, ...link.classes].map((delayS) => namesOf(delayS).target);
  if (targets.some((target) => observedUnits.of(target).active === "active")) options.onLeaseActive();

  // The machine's shutdown may have begun while there was no leader or no connection.
  if (await link.isLeaving()) await decide(context, { kind: "drain", machine: machineId, bootId }, machineId);
  await completePushes(options);
  if (context.view.state.machines.get(machineId)?.isExclusiveCapable) await installGuards(options);
}

/**
 * Whether the error reports a full file system. A full /run must not keep a machine from becoming ready: its units could then
 * neither be observed nor leave it.
 */
const isOutOfSpace = (error: unknown): boolean => /not enough space|No space left/.test(describeError(error));

/** Reloads systemd unless it has the units as pushed. A connection may have been lost between a push and its reload. */
async function completePushes({ link, observedUnits }: PrepareOptions): Promise<void> {
  if (await areAsPushed(link, observedUnits.units())) return;

  await link.reload().catch(async (error) => {
    if (!isOutOfSpace(error)) throw error;

    for (const unit of [...observedUnits.units()]) {
      const { dropIn } = observedUnits.of(unit);

      // The difference makes the leader repeat the push, and report its failure, before anything starts.
      if (dropIn !== undefined && !(await areAsPushed(link, [unit]))) {
        observedUnits.note(unit, { dropIn: `${dropIn}# Not loaded.\n` });
      }
    }
  });
}

const running = (observedUnits: ObservedUnits): string[] =>
  [...observedUnits.units()].filter((unit) => isRunning(observedUnits.of(unit))).sort();

/** Withdraws a suspicion; a new boot proves that the units of every earlier one are gone. */
async function admit({ context, machineId, link, observedUnits }: PrepareOptions): Promise<void> {
  const { bootId } = link.inventory;
  const up = { kind: "machine-up", machine: machineId, bootId } as const;
  const before = context.view.state.machines.get(machineId);
  let decisions: Decision[] = [{ ...up, ...silenceOf(context, machineId) }];

  if (before && isShuttingDown(before) && (await link.isLeaving())) {
    decisions = [{ ...up, isLeaving: true }];
  }

  await Promise.all(decisions.map((decision) => decide(context, decision, machineId)));
  const present = new Set(observedUnits.units());
  const machine = context.view.state.machines.get(machineId);
  const isOver = ({ unit, bootId: began }: Placement) => began !== bootId && !present.has(unit);

  for (const placed of machine ? placementsByBoot(context.view, machine, isOver) : []) {
    const proof = { kind: "new-boot", machine: machineId, bootId: placed.bootId, now: bootId } as const;
    if (placed.units.length > 0) await decide(context, { kind: "release", held: placed, proof }, machineId);
  }
}

/** The delay classes of the units that ran here last. After a reboot, each would need a daemon-reload of its own. */
function recentDelays({ stays }: ClusterState, machineId: string): number[] {
  const latest = [...stays.values()].flatMap((history) => history.slice(-1));
  return [
    ...new Set(latest.filter(({ machine }) => machine === machineId).flatMap(({ delayS }) => delayS ?? [])),
  ];
}

/** Installs and starts the guards, in the version of this leader. Running guards notice a new script themselves. */
async function installGuards({ context, machineId, link }: PrepareOptions): Promise<void> {
  const { state } = context.view;
  const isMember = isAnyAt(context.voters(), state.machines.get(machineId)?.address);
  const files = [
    ...machineFiles(state.lease),
    ...shutdownFiles(),
    ...memoryProtectionFiles(isMember),
    ...recentDelays(state, machineId).flatMap(classFiles),
  ];

  const present = await link.readFiles([...files, needrestartFile].map(({ path }) => path));

  // This file is not needed for the guards, and /etc may be read-only.
  if (present.get(needrestartFile.path) !== needrestartFile.text) {
    link
      .writeFiles([needrestartFile])
      .catch((error) => context.log("info", describeError(error), { machine: machineId }));
  }

  await startGuards(link, undefined, files, present);

  // Not awaited: the start of the shutdown unit may wait for the boot to finish, and is refused during a shutdown.
  link
    .startShutdownUnit()
    .catch((error) => context.log("info", describeError(error), { machine: machineId }));
}

/**
 * Stops units that must not run on the machine. Its lease is not renewed before: a unit that does not stop is fenced when the
 * lease ends, if it does. Units from another cluster may run without a lease, or in a start that this cluster does not know.
 */
async function stopMisplacedUnits(
  { context, machineId, link, observedUnits, settle }: PrepareOptions,
  isForeign: boolean,
): Promise<void> {
  const isMoving = (unit: string) => context.view.state.moves.has(unit);

  const mayRun = (unit: string) => {
    if (!mayRunOn(context.view, machineId, unit)) return false;
    if (!isForeign) return true;

    const placement = context.view.state.placements.get(unit);
    return !isMoving(unit) && (!placement?.exclusive || observedUnits.of(unit).gate === placement.generation);
  };

  const misplaced = [...observedUnits.units()].filter(
    (unit) => (isForeign || isGuarded(observedUnits.of(unit))) && !mayRun(unit),
  );

  const present = unitsInUse(link.inventory);

  const stop = async (unit: string): Promise<void> => {
    // The files of a unit that is not in use are reconciled again when the machine is ready.
    const hasOnlyFiles = !isForeign && !present.includes(unit) && !isRunning(observedUnits.of(unit));
    await settle(unit).catch((error) => {
      if (!hasOnlyFiles || !isOutOfSpace(error)) throw error;
    });
  };

  await Promise.all(misplaced.map(stop));
  if (misplaced.length === 0) return;

  const running = (await link.states(misplaced)).filter(
    ({ active }) => active !== "inactive" && active !== "failed",
  );
  if (running.length > 0) {
    throw new FlotillaError(
      "intruder",
      `could not stop units that must not run on this machine: ${running.map(({ name }) => name).join(", ")}`,
      {
        at: machineId,
      },
    );
  }
}

const unitsInUse = ({ gates, running, outside, mounts }: Inventory): string[] => [
  ...gates.keys(),
  ...running,
  ...outside,
  ...mounts.map(({ unit }) => unit),
];

async function decide({ propose }: LeaderContext, decision: Decision, at: string): Promise<void> {
  resultOf(await propose(decision), at);
}

/** Whether a unit on the machine may run there. A unit that is only loaded there, for example for a failover, must not. */
function mayRunOn(view: View, machine: string, unit: string): boolean {
  const wanted = wantedOn(view, machine, unit);
  const isLeaving = view.state.machines.get(machine)?.status === "draining";

  // During a shutdown a unit that is placed there has its TimeoutStopSec=.
  if (wanted.kind === "absent" && isLeaving) return wanted.generation !== undefined;

  // A unit that is moving away may still run there, as its stop may fail for a while.
  if (wanted.kind === "absent") return wanted.isAwaited && view.state.moves.has(unit);
  return wanted.kind !== "loaded";
}

/**
 * Whether all exclusive units in a newly connected machine's inventory may run there. If so, its lease is renewed at once.
 * Otherwise the misplaced units are stopped first (lease.md, rule 11).
 */
export function runsOnlyAssignedUnits(view: View, machineId: string, inventory: Inventory): boolean {
  const { gates, running, outside, mounts, bootId, isFencing } = inventory;
  const isLeaseActive = [inventory, ...inventory.classes.values()].some((one) => one.isLeaseActive);
  const machine = view.state.machines.get(machineId);

  const isKnown =
    inventory.machineId === machineId && machine?.bootId === bootId && machine.adoptedFrom === null;
  if (!isKnown || !(isLeaseActive || isFencing) || isAwaited(view.state, machineId)) return false;

  const left = [...running, ...outside, ...mounts.map(({ unit }) => unit)];

  // A fence removes the gates first. A renewal then postpones its reboot (rule 25).
  return (
    (isFencing || left.every((unit) => gates.has(unit))) &&
    [...gates.keys(), ...left].every((unit) => mayRunOn(view, machineId, unit))
  );
}
