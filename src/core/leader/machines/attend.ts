import { describeError, FlotillaError } from "../../../util/error.ts";
import { hooksOf } from "../../feature.ts";
import { type DelayClass, delayClassIn, isLeaseTarget, namesOf } from "../../lease/paths.ts";
import type { MachineLink, UnitState } from "../../machine/link.ts";
import { type ObservedUnits, observeUnits } from "../../reconcile/observed-units.ts";
import { recordOn } from "../../schedule/view.ts";
import type { LeaderContext } from "../context.ts";
import { proposeUntilTaken } from "../propose.ts";
import { Lapse } from "./machine-lease.ts";
import { readyMachine } from "./ready-machine.ts";
import { createUnitQueue, type UnitQueue } from "./unit-queue.ts";
import { createUnitWork, type UnitWork } from "./unit-work.ts";

/** The work on a ready machine, over one connection: its units are followed and brought where they should be. */
export interface Attendance {
  readonly observedUnits: ObservedUnits;
  readonly queue: UnitQueue;
  readonly work: UnitWork;
}

/**
 * Makes a machine ready over a new connection: reads its units, and removes what must not run there. Rejects if that fails. If
 * the machine still holds its lease, `onHeld` is called earlier, as soon as the lease may be renewed.
 */
export async function attend(
  context: LeaderContext,
  machineId: string,
  link: MachineLink,
  lapsed: readonly DelayClass[],
  onHeld: () => void,
): Promise<Attendance> {
  const { clock, log } = context;
  // Before this confirmation, which follows the registration, nothing on the machine is changed (lease.md, rule 8).
  await context.confirm();
  expectMachine(link, machineId);
  let attendance: Attendance | undefined;
  const heldTargets = new Set<string>();
  const onState = (state: UnitState): void => {
    const { name, active } = state;
    if (attendance?.observedUnits.has(name)) {
      attendance.queue.settle(name);
      context.observed([name]);
    }
    for (const { hostUnits } of hooksOf("scripts")) hostUnits?.get(name)?.(context, link, state);
    if (!isLeaseTarget(name)) return;
    // The guards have fenced the machine, or are about to. What is known of its gates and units is out of date.
    if (active !== "active" && heldTargets.delete(name))
      link.close(new Lapse("the machine's lease has expired", machineId, [delayClassIn(name)]));
    if (active !== "active") return;
    heldTargets.add(name);
    attendance?.work.wake(name);
  };
  followShutdown(context, link);
  const observedUnits = await observeUnits(link, (delayS) => lapsed.includes(delayS), onState, clock);
  for (const { target } of [undefined, ...link.classes].map(namesOf))
    if (observedUnits.of(target).active === "active") heldTargets.add(target);

  const work = createUnitWork({
    context,
    machineId,
    link,
    observedUnits,
    tries: {
      fail: (unit, problem, prepare) => attendance?.queue.fail(unit, problem, prepare),
      explain: (unit, problem, why, code) => {
        attendance?.queue.explain(unit, problem, why, code);
        context.observed([unit]);
      },
      succeed: (unit) => attendance?.queue.succeed(unit),
    },
    onWake: (unit) => attendance?.queue.settle(unit),
  });
  const onProblem = (unit: string, error: unknown): string => {
    log("warning", describeError(error), { machine: machineId, unit });
    context.observed([unit]);
    return describeError(error);
  };
  const generationOf = (unit: string): number | undefined =>
    recordOn(context.view.state, unit, machineId)?.generation;
  const queue = createUnitQueue(clock, work.settle, onProblem, generationOf);
  // Until the machine is ready, signals start no other work: two tasks for one unit would undo each other, and nothing would end
  // them if the machine does not become ready.
  await readyMachine({ context, machineId, link, observedUnits, settle: work.settleNow, onHeld });
  attendance = { observedUnits, queue, work };
  return attendance;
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
