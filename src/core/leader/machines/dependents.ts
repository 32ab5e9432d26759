// When a unit stops, systemd also stops the units that require it or are part of it, and starts none of them again. That
// is right for an operator's stop. But the restart of an exclusive unit is a stop followed by a start, and so is a fence
// followed by a new lease, so the leader has to bring those dependents back.

import type { ConnectedMachine } from "../../reconcile/hooks.ts";
import { isAlive, plan, type Seen, type Step, UNKNOWN_TEXT } from "../../reconcile/plan.ts";
import { writeNote } from "../../reconcile/request-steps.ts";
import { completionNote, openRequest } from "../../reconcile/requests.ts";
import { type Wanted, wantedOn } from "../../reconcile/wanted.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { restartedWith } from "../../schedule/wanted.ts";
import { isPart } from "../../unit/unit.ts";

type Present = Exclude<Wanted, { kind: "absent" }>;

/**
 * Returns a function that arranges the return of the dependents of `unit`. It is called before each step, because the
 * connection may be lost after it.
 */
export function createDependentRestarts(
  machine: ConnectedMachine,
  renewGeneration: (unit: string, generation: number, reason: string) => Promise<void>,
  onWake: (unit: string) => void,
): (unit: string, wanted: Present, step: Step) => Promise<void> {
  const { context, machineId, link, observedUnits } = machine;
  const { view } = context;
  const { requirers, components } = view.catalog;

  const resumeLater = async (unit: string, { requests }: Present): Promise<void> => {
    const request = { ...completionNote(requests, observedUnits.of(unit)), isInterrupted: true };

    await writeNote(link, observedUnits, unit, request);
  };

  const startAgain = async (unit: string, wanted: Present, cause: string): Promise<void> => {
    if (wanted.exclusive) {
      return renewGeneration(unit, wanted.generation, `its dependency ${cause} was stopped`);
    }

    const seen = observedUnits.of(unit);
    await link.forget(unit);

    // Without the note of its start, a restart that is long past would count as open again.
    const request = wanted.requests && completionNote(wanted.requests, seen);

    if (request) {
      await link.noteRequest(unit, request);
    }

    observedUnits.note(unit, { started: undefined, asked: undefined, request });
  };

  /** The dependent's own restart then finds that the one which systemd passes on has done its work. */
  const noteRun = async (unit: string, generation: number): Promise<void> => {
    const request = { generation, invocation: await link.invocation(unit) };

    await writeNote(link, observedUnits, unit, request);
  };

  return async (unit, cause, step) => {
    if (step.do === "restart") {
      const carried = dueDependents(machine, unit).filter(
        ({ wanted, seen }) =>
          isInstalled(wanted, seen) && isAlive(seen) && seen.request?.generation !== wanted.generation,
      );
      await Promise.all(carried.map(({ name, wanted }) => noteRun(name, wanted.generation)));
    }

    if (!isStop(step) && !isReturn(step, observedUnits.of(unit))) {
      return;
    }

    // In any other restart, systemd itself brings back whatever was running.
    const isInterruption = cause.exclusive && cause.kind !== "loaded" && step.do === "stop";
    const required = new Set(step.do === "restart" ? restartedWith(view, unit) : closureOf(unit, requirers));
    const isFenced = step.do === "renew-generation" && observedUnits.of(unit).fenced === step.generation;

    const dependents =
      isInterruption || isFenced
        ? closureOf(unit, (one) => [...requirers(one), ...components(one)])
        : required;

    for (const dependent of dependents) {
      const wanted = wantedOn(view, machineId, dependent);
      const seen = observedUnits.of(dependent);

      if (dependent === unit || wanted.kind === "absent") {
        continue;
      }

      // A component that has ended by itself stays down, as it would in a restart by systemd.
      const isAffected = required.has(dependent) || isFenced || isAlive(seen);

      if (wanted.kind === "launched" && isAffected && isStoppedAlong(step, wanted, seen)) {
        await startAgain(dependent, wanted, unit);
        onWake(dependent);
      } else if (wanted.kind === "needed" && isInterruption && isResumable(dependent, wanted, seen)) {
        await resumeLater(dependent, wanted);
        onWake(dependent);
      }
    }
  };
}

interface DueUnit {
  readonly name: string;
  readonly wanted: Present;
  readonly seen: Seen;
}

/** Those of the units that are here, are not exclusive, and have not been started in their generation. */
function dueAmong(
  { context: { view }, machineId, observedUnits }: ConnectedMachine,
  names: readonly string[],
): DueUnit[] {
  return names.flatMap((name) => {
    const seen = observedUnits.of(name);
    const placement = view.state.placements.get(name);
    const isSettled =
      placement !== undefined && (placement.exclusive || seen.started === placement.generation);

    const wanted = isSettled ? undefined : wantedOn(view, machineId, name);
    const isDue =
      wanted !== undefined && wanted.kind !== "absent" && !wanted.rests && seen.started !== wanted.generation;

    return isDue ? [{ name, wanted, seen }] : [];
  });
}

const dueDependents = (machine: ConnectedMachine, unit: string): DueUnit[] =>
  dueAmong(
    machine,
    restartedWith(machine.context.view, unit).filter((other) => other !== unit),
  ).filter(({ wanted }) => wanted.kind === "launched");

const isInstalled = ({ text, dropIn }: Present, seen: Seen): boolean =>
  seen.text === text && seen.dropIn === dropIn;

/**
 * Lets one restart job serve a unit and all that require it, as with systemctl. The restart waits until they have their new
 * files, and their own starts wait until systemd has that job. Returns the unit that `step` waits for.
 */
export function restartsAfter(
  machine: ConnectedMachine,
  unit: string,
  step: Step,
  hasFailed: (unit: string) => boolean,
): string | undefined {
  const { context, machineId } = machine;
  const { catalog } = context.view;

  const dependents = step.do === "restart" ? dueDependents(machine, unit) : [];
  const uninstalled = dependents.find(
    ({ name, wanted, seen }) => !isInstalled(wanted, seen) && isAlive(seen) && !hasFailed(name),
  );

  const required = closureOf(unit, catalog.requirements).filter((other) => other !== unit);
  const restarting = dueAmong(machine, required).find(
    ({ name, wanted, seen }) =>
      !hasFailed(name) &&
      plan(wanted, seen, () => true).steps.at(-1)?.do === "restart" &&
      !closureOf(name, catalog.requirements).includes(unit) &&
      context.order.startsAfter(name, machineId) === undefined,
  );

  return (uninstalled ?? restarting)?.name;
}

/** Whether systemd has started this unit, and nobody has asked to stop it. A generated unit returns with its owner. */
const isResumable = (name: string, { requests }: Present, seen: Seen): boolean =>
  isAlive(seen) && !isPart(name) && openRequest(requests, seen)?.kind !== "stop";

const isStop = (step: Step): boolean => step.do === "stop" || step.do === "restart";

/**
 * Whether a step brings back a unit that was stopped by a fence, or because it was destroyed. Such a unit lacks its gate or its
 * file; whether it had been started is not always known.
 */
const isReturn = (step: Step, { text }: Seen): boolean =>
  step.do === "renew-generation" ||
  step.do === "gate" ||
  (step.do === "push" && (text === undefined || text === UNKNOWN_TEXT));

/**
 * Whether systemd has stopped a dependent unit along with the unit of `step`. If a fence also closed the dependent's gate, the
 * dependent starts again anyway.
 */
const isStoppedAlong = (step: Step, { exclusive, generation }: Present, dependent: Seen): boolean =>
  dependent.started === generation &&
  (isStop(step) || (!isAlive(dependent) && !(exclusive && dependent.gate !== generation)));
