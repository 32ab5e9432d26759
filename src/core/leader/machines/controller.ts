import { type Clock, sleep } from "../../../util/clock.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { isObeying } from "../../cluster/machines.ts";
import { isAwaited } from "../../cluster/restore.ts";
import type { ClusterState, MachineRecord } from "../../cluster/state.ts";
import { hooksOf } from "../../feature.ts";
import type { DelayClass } from "../../lease/paths.ts";
import type { MachineLink, Registration } from "../../machine/link.ts";
import { noFailures, oneMore, reconnectDelayMs } from "../../machine/ssh/budget.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import { failoverDelayMs } from "../../schedule/exclusive.ts";
import type { View } from "../../schedule/view.ts";
import { templatesOn, unitsWithNextMachine } from "../../schedule/wanted.ts";
import type { LeaderContext } from "../context.ts";
import type { ObservedMachine } from "../situation.ts";
import { type Attendance, attend } from "./attend.ts";
import { createMachineLease, lapsedClasses, type MachineLease } from "./machine-lease.ts";
import { hasOnlyItsOwn } from "./ready-machine.ts";

/** How long a machine may take to become ready before its connection is closed, in milliseconds. */
const ATTEND_MS_MAX = 15_000;

/** The leader's side of one machine: keeps the connection, renews the lease, and brings the units where they should be. */
export interface MachineController extends ObservedMachine {
  readonly machine: string;
  readonly lease: MachineLease;
  /** The connection, for all that is neither its lease nor its units; undefined while the machine is not ready. */
  readonly link: MachineLink | undefined;
  /** Brings a unit where it should be. */
  settle(unit: string): void;
  /** Tries a unit again at once, because the reason for its last failure is gone. */
  hurry(unit: string): void;
  unitProblem(unit: string): string | undefined;
  waitsFor(unit: string): string | undefined;
  /** Connects again, for the work that is only done after connecting. */
  renew(reason: string): void;
  /** Connects again if the members suspect the machine, to withdraw the suspicion. */
  checkStanding(): void;
  /** Lets the machine shut down, because its units have left it. */
  allowShutdown(): void;
  end(): void;
}

/** The changing part of what the leader sees of a machine. */
type Observation = {
  -readonly [Key in
    | keyof Omit<ObservedMachine, "lease" | "unitProblem" | "unitProblemCode">
    | "link"]: MachineController[Key];
};

const notYetSeen = (keptSinceMs: number): Observation => ({
  phase: "connecting",
  keptSinceMs,
  obeysSinceMs: undefined,
  toleratedUntilMs: 0,
  problem: undefined,
  capacity: undefined,
  units: undefined,
  link: undefined,
});

/**
 * After a restore, a machine of the old cluster waits for its adoption. It may accept us after a reboot, but go back after the
 * next.
 */
function refuseUnadopted(state: ClusterState, { id, adoptedFrom }: MachineRecord): void {
  if (adoptedFrom !== null || !isAwaited(state, id)) return;
  const message = `the machine is waiting to be adopted from cluster ${state.restored?.from}`;
  throw new FlotillaError("machine-waits", message, { at: id });
}

interface MachineEvents {
  /** The machine's lease may be renewed from now on. */
  onRenewable(controller: MachineController): void;
  /** A connection was lost or could not be made. A short interruption does not count. */
  onAway(machine: string): void;
}

/**
 * How long an interruption may last, in milliseconds. systemd closes its D-Bus connections when it executes itself again, as
 * after an upgrade. No takeover is that early.
 */
const INTERRUPTION_MS_MAX = 2_000;

export function createMachineController(
  machineId: string,
  context: LeaderContext,
  events: MachineEvents,
): MachineController {
  const { clock, view, log } = context;
  const over = new AbortController();
  const lease = createMachineLease(machineId, context);
  const seen = notYetSeen(clock.now());
  /** The present connection, ready or not. */
  let link: MachineLink | undefined;
  let attendance: Attendance | undefined;

  const keep = async (): Promise<void> => {
    let lapsed: readonly DelayClass[] = [];
    for (let failures = noFailures; !over.signal.aborted; ) {
      const machine = view.state.machines.get(machineId);
      if (!machine) return;
      try {
        refuseUnadopted(view.state, machine);
        const to = await context.connect(machine, over.signal, greet);
        link = to;
        seen.capacity = to.inventory.capacity;
        const attending = attend(context, machineId, to, lapsed, () => renewOver(to.registration));
        begin(await inTime(attending, to, machineId, clock), to);
        failures = noFailures;
        const reason = await to.closed;
        lapsed = lapsedClasses(reason);
        seen.problem = reason.message;
        log("warning", `connection lost: ${seen.problem}`, { machine: machineId });
        if (reason.code === "dbus-closed") seen.toleratedUntilMs = clock.now() + INTERRUPTION_MS_MAX;
      } catch (error) {
        if (describeError(error) !== seen.problem) log("info", describeError(error), { machine: machineId });
        seen.problem = describeError(error);
        failures = oneMore(failures, error);
        lapsed = [...new Set([...lapsed, ...lapsedClasses(error)])];
      }
      leave();
      if (!over.signal.aborted)
        await sleep(clock, reconnectDelayMs(failures, context.random(), hasDelayedUnits(view, machineId)));
    }
  };
  const greet = (to: Registration): Promise<void> => {
    seen.obeysSinceMs = clock.now();
    return renewAtOnce(context, machineId, to, renewOver);
  };
  const renewOver = (to: Registration): void => {
    lease.use(to);
    events.onRenewable(controller);
  };
  const begin = (begun: Attendance, to: MachineLink): void => {
    attendance = begun;
    const ready: Partial<Observation> = { phase: "ready", problem: undefined, link: to };
    Object.assign(seen, ready, { units: begun.observedUnits });
    renewOver(to.registration);
    lease.guarded();
    log("info", "ready", { machine: machineId });
    const connected = { context, machineId, link: to, observedUnits: begun.observedUnits };
    for (const hooks of hooksOf("scripts")) hooks.onReady?.(connected, controller);
    const mine = unitsOf(view, machineId, begun.observedUnits);
    for (const unit of mine) begun.queue.settle(unit);
    checkStanding();
    context.observed(mine);
  };
  const leave = (): void => {
    seen.obeysSinceMs = undefined;
    context.firstRound.done(machineId);
    lease.use(undefined);
    link?.close();
    attendance?.queue.end();
    const units = [...(attendance?.observedUnits.units() ?? [])];
    link = attendance = seen.link = seen.units = seen.capacity = undefined;
    seen.phase = "away";
    context.observed(units);
    const tell = () => seen.obeysSinceMs !== undefined || over.signal.aborted || events.onAway(machineId);
    if (clock.now() < seen.toleratedUntilMs) clock.after(seen.toleratedUntilMs - clock.now(), tell);
    else tell();
  };

  const checkStanding = () => seen.phase === "ready" && withdrawSuspicion(context, machineId, link);

  queueMicrotask(() => void keep());
  const controller: MachineController = Object.assign(seen, {
    machine: machineId,
    lease,
    checkStanding,
    settle: (unit: string) => attendance?.queue.settle(unit),
    hurry: (unit: string) => attendance?.queue.hurry(unit),
    unitProblem: (unit: string) => attendance?.queue.problem(unit),
    unitProblemCode: (unit: string) => attendance?.queue.problemCode(unit),
    waitsFor: (unit: string) => attendance?.work.waitsFor(unit),
    renew: (reason: string) => link?.close(new FlotillaError("renewed", reason, { at: machineId })),
    allowShutdown: () => link?.allowShutdown(),
    end: () => {
      over.abort();
      leave();
    },
  });
  return controller;
}

/** Returns a function that adds or removes the controllers of machines, as the state has them. */
export const keepMachines =
  (context: LeaderContext, controllers: Map<string, MachineController>, events: MachineEvents) =>
  (machines: Iterable<string>): void => {
    for (const id of machines) {
      const isKnown = context.view.state.machines.has(id);
      if (isKnown === controllers.has(id)) continue;
      if (isKnown) controllers.set(id, createMachineController(id, context, events));
      else {
        controllers.get(id)?.end();
        controllers.delete(id);
      }
    }
  };

/** Connects again if the members suspected the machine just before it became ready: the new connection withdraws that. */
function withdrawSuspicion({ view }: LeaderContext, machineId: string, link: MachineLink | undefined): void {
  const machine = view.state.machines.get(machineId);
  if (machine && !isObeying(machine))
    link?.close(new FlotillaError("suspected", `the machine is ${machine.status}`, { at: machineId }));
}

/** Renews the lease early if all that runs there belongs there. So it does not end while the machine is made ready. */
async function renewAtOnce(
  { view, firstRound }: LeaderContext,
  machineId: string,
  to: Registration,
  renewOver: (to: Registration) => void,
): Promise<void> {
  if (!hasOnlyItsOwn(view, machineId, to.inventory)) return firstRound.done(machineId);
  renewOver(to);
  await firstRound.over;
}

/** Closes the connection if the machine takes too long. If its systemd hangs, no D-Bus call is answered. */
function inTime<T>(attending: Promise<T>, link: MachineLink, at: string, clock: Clock): Promise<T> {
  const late = new FlotillaError(
    "machine-slow",
    `the machine did not become ready within ${ATTEND_MS_MAX} ms`,
    { at },
  );
  return attending.finally(clock.after(ATTEND_MS_MAX, () => link.close(late)));
}

const hasDelayedUnits = (view: View, machine: string): boolean =>
  view.state.machines.get(machine)?.status !== "lost" &&
  [...view.placedOn(machine)].some((unit) => failoverDelayMs(view, unit) > 0);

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
