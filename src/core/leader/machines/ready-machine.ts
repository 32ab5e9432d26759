import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Decision } from "../../cluster/command.ts";
import { isShuttingDown } from "../../cluster/machines.ts";
import { isAwaited } from "../../cluster/restore.ts";
import type { Placement } from "../../cluster/state.ts";
import { supports } from "../../format.ts";
import { classFiles, type MachineFile, machineFiles, needrestartFile } from "../../lease/machine-files.ts";
import { type DelayClass, namesOf } from "../../lease/paths.ts";
import type { Inventory, MachineLink } from "../../machine/link.ts";
import { shutdownFiles } from "../../machine/systemd/shutdown.ts";
import { areAsPushed } from "../../reconcile/execute.ts";
import type { ConnectedMachine } from "../../reconcile/hooks.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import { isGuarded, isRunning } from "../../reconcile/plan.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import type { View } from "../../schedule/view.ts";
import type { LeaderContext } from "../context.ts";
import { heldOn } from "../decisions/takeover.ts";
import { resultOf } from "../propose.ts";

interface ReadyMachineOptions extends ConnectedMachine {
  readonly settle: (unit: string) => Promise<void>;
  /** Called when the machine's lease may be renewed, so that it does not end during the rest. */
  readonly onHeld: () => void;
}

/**
 * Makes a machine ready for its units: releases the units of earlier boots, stops exclusive units that must not run there
 * (lease.md, rule 11), and starts the guards.
 */
export async function readyMachine(options: ReadyMachineOptions): Promise<void> {
  const { context, machineId, link, observedUnits } = options;
  await admit(options);
  const isAwaitedHere = isAwaited(context.view.state, machineId);
  const found = isAwaitedHere ? running(observedUnits) : [];
  await stopIntruders(options, isAwaitedHere);
  const { bootId } = link.inventory;
  if (isAwaitedHere) await decide(context, { kind: "account", machine: machineId, bootId, found }, machineId);
  const targets = [undefined, ...link.classes].map((delayS) => namesOf(delayS).target);
  if (targets.some((target) => observedUnits.of(target).active === "active")) options.onHeld();
  // Its shutdown may have begun while there was no leader or no connection.
  if (await link.isLeaving()) await decide(context, { kind: "drain", machine: machineId, bootId }, machineId);
  // A connection may have been lost between a push and its reload.
  if (!(await areAsPushed(link, observedUnits.units()))) await link.reload();
  if (context.view.state.machines.get(machineId)?.isExclusiveCapable) await installGuards(options);
}

const running = (observedUnits: ObservedUnits): string[] =>
  [...observedUnits.units()].filter((unit) => isRunning(observedUnits.of(unit))).sort();

/** Withdraws a suspicion; a new boot proves that the units of every earlier one are gone. */
async function admit({ context, machineId, link, observedUnits }: ReadyMachineOptions): Promise<void> {
  const { bootId } = link.inventory;
  const up = { kind: "machine-up", machine: machineId, bootId } as const;
  const before = context.view.state.machines.get(machineId);
  let decisions: Decision[] = [up];
  // Older members need two commands. They are proposed together, so that nothing is placed there in between.
  if (before && isShuttingDown(before) && (await link.isLeaving()))
    decisions = supports(context.view.state, "lasting-shutdown")
      ? [{ ...up, isLeaving: true }]
      : [up, { ...up, kind: "drain" }];
  await Promise.all(decisions.map((decision) => decide(context, decision, machineId)));
  const present = new Set(observedUnits.units());
  const machine = context.view.state.machines.get(machineId);
  const isOver = ({ unit, bootId: began }: Placement) => began !== bootId && !present.has(unit);
  for (const held of machine ? heldOn(context.view, machine, isOver) : []) {
    const proof = { kind: "new-boot", machine: machineId, bootId: held.bootId, now: bootId } as const;
    if (held.units.length > 0) await decide(context, { kind: "release", held, proof }, machineId);
  }
}

/** Installs and starts the guards, in the version of this leader. Running guards notice a new script themselves. */
async function installGuards({ context, machineId, link }: ReadyMachineOptions): Promise<void> {
  const files = [...machineFiles(context.view.state.lease), ...shutdownFiles()];
  const present = await link.readFiles([...files, needrestartFile].map(({ path }) => path));
  // This file is not needed for the guards, and /etc may be read-only.
  if (present.get(needrestartFile.path) !== needrestartFile.text)
    link
      .writeFiles([needrestartFile])
      .catch((error) => context.log("info", describeError(error), { machine: machineId }));
  await startGuards(link, undefined, files, present);
  // Its start may wait for the boot to finish, and is refused during a shutdown.
  link
    .startShutdownUnit()
    .catch((error) => context.log("info", describeError(error), { machine: machineId }));
}

/**
 * Stops units that must not run on the machine. Its lease is not renewed before: a unit that does not stop is fenced when the
 * lease ends. Units from another cluster may run without a lease, or in a start that this cluster does not know.
 */
async function stopIntruders(
  { context, machineId, link, observedUnits, settle }: ReadyMachineOptions,
  isForeign: boolean,
): Promise<void> {
  const isMoving = (unit: string) => context.view.state.moves.has(unit);
  const mayRun = (unit: string) => {
    if (!mayRunOn(context.view, machineId, unit)) return false;
    if (!isForeign) return true;
    const placement = context.view.state.placements.get(unit);
    return !isMoving(unit) && (!placement?.exclusive || observedUnits.of(unit).gate === placement.generation);
  };
  const intruders = [...observedUnits.units()].filter(
    (unit) => (isForeign || isGuarded(observedUnits.of(unit))) && !mayRun(unit),
  );
  await Promise.all(intruders.map(settle));
  if (intruders.length === 0) return;
  const running = (await link.states(intruders)).filter(
    ({ active }) => active !== "inactive" && active !== "failed",
  );
  if (running.length > 0)
    throw new FlotillaError(
      "intruder",
      `could not stop units that must not run on this machine: ${running.map(({ name }) => name).join(", ")}`,
      {
        at: machineId,
      },
    );
}

async function decide({ propose }: LeaderContext, decision: Decision, at: string): Promise<void> {
  resultOf(await propose(decision), at);
}

/** Whether a unit on the machine may run there. A unit that is only loaded there, for example to stand by, must not. */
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
 * Whether all exclusive units on a newly connected machine belong there, by the machine's own lists. Then its lease is renewed at
 * once. On other machines the wrong units are stopped first (lease.md, rule 11).
 */
export function hasOnlyItsOwn(view: View, machineId: string, inventory: Inventory): boolean {
  const { gates, running, outside, mounts, bootId } = inventory;
  const isHeld = [inventory, ...inventory.classes.values()].some((one) => one.isHeld);
  const machine = view.state.machines.get(machineId);
  const isKnown =
    inventory.machineId === machineId && machine?.bootId === bootId && machine.adoptedFrom === null;
  if (!isKnown || !isHeld || isAwaited(view.state, machineId)) return false;
  const left = [...running, ...outside, ...mounts.map(({ unit }) => unit)];
  return (
    left.every((unit) => gates.has(unit)) &&
    [...gates.keys()].every((unit) => mayRunOn(view, machineId, unit))
  );
}

/** Writes those of `files` that differ from `present`, and starts the guards of a delay class. */
export async function startGuards(
  link: MachineLink,
  delayS: DelayClass,
  files: readonly MachineFile[],
  present: ReadonlyMap<string, string>,
): Promise<void> {
  const different = files.filter(({ path, text }) => present.get(path) !== text);
  if (different.length > 0) {
    await link.writeFiles(different);
    await link.reload();
  }
  const { guards } = namesOf(delayS);
  const jobs = await Promise.all(guards.map((unit) => link.start(unit)));
  const failed = guards.filter((_, i) => jobs[i] !== "done");
  if (failed.length > 0)
    throw new FlotillaError("guard-failed", `the lease guards failed to start: ${failed.join(", ")}`, {
      at: link.inventory.machineId,
    });
}

interface Classes {
  isOpen(delayS: number): boolean;
  /** Sets a delay class up on the machine, or checks that it is. It stays until the machine reboots. */
  open(delayS: number): Promise<void>;
}

export function createClasses(link: MachineLink): Classes {
  const opened = new Set<number>();
  const opening = new Map<number, Promise<void>>();
  const open = async (delayS: number): Promise<void> => {
    const files = classFiles(delayS);
    await link.addClass(delayS);
    await startGuards(link, delayS, files, await link.readFiles(files.map(({ path }) => path)));
    opened.add(delayS);
  };
  return {
    isOpen: (delayS) => opened.has(delayS),
    open: (delayS) => {
      const work = opening.get(delayS) ?? open(delayS).finally(() => opening.delete(delayS));
      opening.set(delayS, work);
      return work;
    },
  };
}
