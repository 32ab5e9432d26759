// With After= in [X-Flotilla], a start waits until other units are up. This file decides whether it still has to. A unit that ran
// before a move or a failover must run again, even if an operator has meanwhile stopped a unit that it once waited for. One that
// was still waiting keeps waiting, so the cluster records that.

import type { Decision } from "../cluster/command.ts";
import { supports } from "../format.ts";
import { isGlobalLoadedOn } from "../schedule/fleet-rules.ts";
import { anyFeature, firstAnswer } from "../schedule/hooks.ts";
import { isUnverified, type View } from "../schedule/view.ts";
import type { Situation } from "./decisions/situation.ts";
import { statusOn } from "./decisions/status.ts";
import type { MachineController } from "./machines/controller.ts";

/** The units in `[X-Flotilla] After=` of a unit. */
export const awaitedBy = ({ catalog }: View, unit: string): string[] =>
  (catalog.get(unit)?.flotilla.after ?? []).map((name) => {
    const awaited = catalog.get(name);
    return (awaited && firstAnswer((hooks) => hooks.resolveAfter?.(awaited))) ?? name;
  });

/** Whether the unit's present start was requested after the stop of `awaited`. One that was waiting then keeps waiting. */
export function startsAfterStopOf({ state }: View, unit: string, awaited: string): boolean {
  const stopped = state.units.get(awaited);

  // A global unit starts again after a reboot without a new generation.
  const generation = state.placements.get(unit)?.generation ?? Number.POSITIVE_INFINITY;
  return stopped !== undefined && stopped.desired !== "launched" && stopped.generation < generation;
}

/** Whether `awaited` is a job that has failed, or that the unit has waited for in vain. A stop does not do a migration's work. */
export function lacksJob(now: Pick<Situation, "view" | "machines">, unit: string, awaited: string): boolean {
  const { catalog, state } = now.view;
  if (!catalog.get(awaited)?.isOneshot) return false;

  const { code } = statusOn(now, awaited, state.placements.get(awaited)?.machine);
  return code === "process-failed" || state.units.get(unit)?.waitsFor === awaited;
}

/** Whether the present start of a unit continues an earlier run, unlike an operator's start or a release. */
function isResumed(view: View, unit: string, awaited: string): boolean {
  const { units, stays } = view.state;
  const record = units.get(unit);
  if (!record || record.waitsFor !== undefined || isUnverified(view, unit)) return false;

  const history = stays.get(unit) ?? [];
  const hasArrived =
    typeof history.at(-2)?.left?.awayFrom === "number" &&
    (history.at(-1)?.generation ?? 0) > record.generation;
  const isRestarted = record.requests?.restart === record.generation;

  // The cluster also starts a unit again in place, for example after a fence.
  const hasOutlived =
    startsAfterStopOf(view, unit, awaited) && record.generation < (units.get(awaited)?.generation ?? 0);
  return hasArrived || isRestarted || hasOutlived;
}

export function createAwaitedUnits(view: View, controllers: ReadonlyMap<string, MachineController>) {
  const seenOn = (machine: string, unit: string) => controllers.get(machine)?.units?.of(unit);
  const isLaunched = (unit: string) => view.state.units.get(unit)?.desired === "launched";

  /** A process that is about to be replaced does not count. */
  const isUpOn = (machine: string, unit: string): boolean =>
    statusOn({ view, machines: controllers }, unit, machine).state === "ready";

  const isReachedOn = (machine: string, unit: string): boolean => {
    if (isUpOn(machine, unit)) return true;

    const seen = seenOn(machine, unit);

    // The replicated state does not record that a global unit has completed, so its instances are examined.
    const isDone = seen?.active === "inactive" && seen.isStarting !== true;
    const record = view.state.units.get(unit);
    return isDone && view.catalog.get(unit)?.runsOnce === true && seen.started === record?.generation;
  };

  const isReached = (awaited: string, machine: string): boolean => {
    if (view.state.rests.get(awaited)?.kind === "done") return true;

    const placement = view.state.placements.get(awaited);
    if (placement) return isUpOn(placement.machine, awaited);
    if (!view.catalog.globals.has(awaited)) return false;

    const here = view.state.machines.get(machine);
    if (here && isGlobalLoadedOn(view, awaited, here)) return isReachedOn(machine, awaited);
    return [...controllers.keys()].some((id) => isReachedOn(id, awaited));
  };

  const isWaived = (unit: string, awaited: string, resumes: boolean): boolean => {
    const now = { view, machines: controllers };
    const isExempt = resumes && !lacksJob(now, unit, awaited);
    return anyFeature((hooks) => hooks.waivesAfter?.(now, unit, awaited, isExempt));
  };

  const firstMissing = (unit: string, machine: string): string | undefined =>
    awaitedBy(view, unit).find(
      (awaited) => !isReached(awaited, machine) && !isWaived(unit, awaited, isResumed(view, unit, awaited)),
    );

  /** Whether only an operator starts `awaited` again. A launched unit of the same group starts anew when the group moves. */
  const staysDown = (awaited: string, unit: string): boolean => {
    if (!isLaunched(awaited)) return true;

    const { code } = statusOn(
      { view, machines: controllers },
      awaited,
      view.state.placements.get(awaited)?.machine,
    );
    if (code === "given-up") return true;

    const hasEnded = code === "process-failed" || code === "exited";
    const isRetried = code === "process-failed" && view.catalog.get(awaited)?.flotilla.onFailure === "move";
    return hasEnded && !isRetried && !view.catalog.group(unit).includes(awaited);
  };

  const describe = (awaited: string): string => {
    if (!view.state.units.has(awaited)) return `${awaited}, which does not exist in the cluster`;
    if (!isLaunched(awaited)) return `${awaited}, which has not been started`;

    const machine = view.state.placements.get(awaited)?.machine;
    if (machine === undefined) return `${awaited}, which is not placed on any machine`;

    const where = view.state.machines.get(machine)?.address ?? machine;
    return `${awaited}, which is ${seenOn(machine, awaited)?.active ?? "unknown"} on ${where}`;
  };

  const whyStranded = (unit: string): string | undefined => {
    const machine = view.state.placements.get(unit)?.machine;
    if (machine === undefined || !isLaunched(unit)) return undefined;

    const isActive = seenOn(machine, unit)?.active === "active";

    const holdsBack = (awaited: string): boolean =>
      isActive
        ? !isReached(awaited, machine) && !isWaived(unit, awaited, true)
        : controllers.get(machine)?.waitsFor(unit) === awaited;

    const awaited = awaitedBy(view, unit).find((one) => holdsBack(one) && staysDown(one, unit));
    return awaited && `${unit} ${isActive ? "would wait" : "waits"} for ${describe(awaited)}`;
  };

  const isStrandedBy = (unit: string, awaited: string): boolean =>
    awaitedBy(view, unit).includes(awaited) && staysDown(awaited, unit);

  /** An ordinary wait ends by itself, and is not worth two log entries. */
  const waitDecision = (unit: string, machine: string): Decision | undefined => {
    const [record, placement] = [view.state.units.get(unit), view.state.placements.get(unit)];
    if (!record || placement?.machine !== machine || !supports(view.state, "recorded-waits"))
      return undefined;

    const { bootId, generation } = placement;
    const held = { machine, bootId, units: [{ unit, generation }] };
    const started = seenOn(machine, unit)?.started ?? 0;
    if (started === generation)
      return record.waitsFor === undefined ? undefined : { kind: "note-wait", held };

    const awaited = controllers.get(machine)?.waitsFor(unit);
    if (awaited === undefined || awaited === record.waitsFor || !isStrandedBy(unit, awaited))
      return undefined;

    // A release may still be rolled back to the revision that has run.
    const hasRun = started > record.generation || isResumed(view, unit, awaited) || isUnverified(view, unit);
    return hasRun ? undefined : { kind: "note-wait", held, awaited };
  };

  return { firstMissing, describe, whyStranded, isStrandedBy, waitDecision };
}
