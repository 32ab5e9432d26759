import { isEmptied } from "../../maintenance/state/reboots.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import {
  awaitsRestart,
  connectionOf,
  isInSync,
  isLaunched,
  missingSlots,
  othersOf,
  reachedPlacement,
  type SetSituation,
} from "./instances.ts";

function isLeaving({ view, set }: SetSituation, unit: string): boolean {
  const machine = view.state.machines.get(set?.seats[unit]?.machine ?? "");
  return machine?.status !== "up" || machine.isRemoving || isEmptied(view.state, machine);
}

/** The standbys that a switchover could promote, the best first. */
export function switchoverTargets(now: SetSituation, set: ReplicaSetRecord): string[] {
  const positionOf = (unit: string) => connectionOf(now, unit)?.position ?? 0;
  return othersOf(now, set.primary)
    .filter((unit) => isInSync(now, unit) && isLaunched(now, unit) && !awaitsRestart(now, unit))
    .filter((unit) => missingSlots(now, unit).length === 0)
    .sort((a, b) => Number(isLeaving(now, a)) - Number(isLeaving(now, b)) || positionOf(b) - positionOf(a));
}

/** Why a standby that is in sync is no target of a switchover. */
export function slotWarning(now: SetSituation, unit: string): string | undefined {
  const missing = isInSync(now, unit) ? missingSlots(now, unit) : [];
  if (missing.length === 0) return undefined;
  return `no usable copy of logical slot ${missing.join(", ")} yet; the slot's consumer must read from it first`;
}

/** The standbys that a restart must consider. An instance that is stopped, or whose machine is away, holds up nothing. */
const presentStandbys = (now: SetSituation, set: ReplicaSetRecord): string[] =>
  othersOf(now, set.primary).filter((unit) => isLaunched(now, unit) && reachedPlacement(now, unit));

const isUnsettled = (now: SetSituation, unit: string): boolean =>
  awaitsRestart(now, unit) || !isInSync(now, unit);

/** The switchover that must precede a restart of the primary, or the drain of its machine. */
export function plannedSwitchover(
  now: SetSituation,
  set: ReplicaSetRecord,
): { readonly reason: string; readonly target: string } | undefined {
  const primary = set.primary ?? "";
  const [target] = switchoverTargets(now, set);
  if (target === undefined) return undefined;
  const machine = now.view.state.machines.get(set.seats[primary]?.machine ?? "");
  if (machine && isEmptied(now.view.state, machine) && !isLeaving(now, target))
    return {
      reason: `machine ${machine.id} is ${machine.isDrained ? "drained" : "about to reboot"}`,
      target,
    };
  if (!awaitsRestart(now, primary) || presentStandbys(now, set).some((unit) => isUnsettled(now, unit)))
    return undefined;
  return { reason: `${primary} must restart`, target };
}

/**
 * The instance for which the restart of `unit` waits. The standbys restart one after the other, and the primary after a
 * switchover, so that a bad definition stops at the first standby.
 */
export function restartsAfter(now: SetSituation, unit: string): string | undefined {
  const { set } = now;
  if (set?.phase !== "active" || !awaitsRestart(now, unit)) return undefined;
  const others = presentStandbys(now, set).filter((other) => other !== unit);
  if (unit === set.primary) return others.find((other) => isUnsettled(now, other)) ?? others[0];
  // A new leader does not know yet which standby acknowledges the writes.
  const unheard = [set.primary ?? "", unit].find((each) => reachedPlacement(now, each) && !now.heard(each));
  if (unheard !== undefined) return unheard;
  if (!isInSync(now, unit)) return undefined;
  return others.find((other) => !isInSync(now, other) || (awaitsRestart(now, other) && other < unit));
}
