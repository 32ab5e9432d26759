// A failover may choose a machine on which the unit cannot start, for example because a mount hangs there. This file
// watches the first start after a failover, and decides when to try the next machine. It does not move a unit that was
// already failing before, or whose group is serving.

import { causeOf, type HistoryEntry } from "../../cluster/placement-history.ts";
import type { Placement } from "../../cluster/state.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { refusals } from "../../schedule/constraint.ts";
import { anyFeature } from "../../schedule/hooks.ts";
import { rank } from "../../schedule/schedule.ts";
import { isUnverified, type View } from "../../schedule/view.ts";
import { movingTo } from "../../schedule/wanted.ts";
import { isPart } from "../../unit/unit.ts";
import type { Verdict } from "../queue.ts";
import { isDispensable, isLongRunning } from "./sidecars.ts";
import type { Situation } from "./situation.ts";
import { servingStatusOn, statusOn } from "./status.ts";

/** Times are in milliseconds. A start may fail for this long before the next machine is tried: a retry often succeeds. */
const FAILING_MS = 3_000;

/** The same for a machine on which this failover has failed already. */
const SECOND_TRY_MS = 60_000;

/** A unit that has been active for this long has completed its failover. */
const STEADY_MS = 5_000;

/** A file server that has not answered a mount after this time may be reachable from another machine. */
const MOUNT_MS = 5_000;

/** No event for the unit reports that another machine has become available, or that a mount hangs. */
const POLL_MS = 1_000;

/** The leader's observations of a unit on the machine that it has failed over to. */
export interface Attempt {
  readonly isComplete: boolean;
  readonly failingSinceMs?: number | undefined;
  readonly activeSinceMs?: number | undefined;
  readonly startingSinceMs?: number | undefined;
  readonly mountingSinceMs?: number | undefined;
  /** It has been active on this machine. */
  readonly hasRun?: boolean | undefined;
  /** Its start is under way, and needs a mount from a file server. */
  readonly awaitsMount?: boolean;
  /** Its failures do not count yet, because another service of its group is still starting. */
  readonly awaitsPeer?: boolean;
  /** Why the unit does not run at this moment. */
  readonly failure?: string | undefined;
}

export interface OnwardMove {
  /** In order of preference. */
  readonly targets: readonly string[];
  readonly reason: string;
}

/**
 * The machines that the current failover has tried and left, oldest first; undefined: the unit did not arrive by a failover. The
 * history is short, which also limits the number of moves.
 */
export function triedMachines(history: readonly HistoryEntry[]): string[] | undefined {
  const earlier = history.slice(0, -1);
  const origin = earlier.findLastIndex(({ left }) => !left || causeOf(left) !== "failed-start");
  const left = earlier[origin]?.left;
  if (!left || left.awayFrom === null || causeOf(left) !== "outage") return undefined;

  return earlier.slice(origin + 1).map(({ machine }) => machine);
}

/** Adds the present state of the unit to `before`. */
export function observeAttempt(now: Situation, placement: Placement, before: Attempt): Attempt {
  const { view, machines, nowMs } = now;
  const { unit, machine } = placement;
  if (before.isComplete || nowMs - (before.activeSinceMs ?? nowMs) >= STEADY_MS) return { isComplete: true };

  const host = machines.get(machine);
  const { state, code, detail } = statusOn(now, unit, machine);
  if (state === "unknown") return { isComplete: false };

  // Health is left out: OnUnhealthy= decides about a unit that runs.
  if (servingStatusOn(now, unit, machine).state === "ready") {
    const activeSinceMs = before.activeSinceMs ?? nowMs;
    return { isComplete: false, hasRun: true, failingSinceMs: before.failingSinceMs, activeSinceMs };
  }

  const remote = host?.units?.of(unit).isStarting ? fileServerMounts(view, unit) : [];
  const mounting = remote.find((mount) => host?.units?.of(mount).active === "activating");
  const mountingSinceMs = mounting === undefined ? undefined : (before.mountingSinceMs ?? nowMs);

  const failure =
    (state === "failed" ? (detail ?? "the unit failed") : undefined) ??
    (nowMs - (mountingSinceMs ?? nowMs) >= MOUNT_MS ? `${mounting} does not finish mounting` : undefined) ??
    (!before.hasRun && code === "exited" && !hasRunningPeer(now, placement)
      ? "a condition of the unit is not met"
      : undefined);

  // A start that ends in a failure, such as a timeout, has been failing since it began.
  const sinceMs = before.startingSinceMs ?? before.mountingSinceMs ?? nowMs;
  return {
    isComplete: false,
    hasRun: before.hasRun,
    failure,
    failingSinceMs: before.failingSinceMs ?? (failure === undefined ? undefined : sinceMs),
    startingSinceMs:
      state === "starting"
        ? (before.startingSinceMs ?? (code === "activating" ? nowMs : undefined))
        : undefined,
    mountingSinceMs,
    awaitsMount: remote.length > 0,
  };
}

/** Other mounts may be slow for a good reason: they replay a journal, or wait for a replica on the failed machine. */
const fileServerMounts = ({ catalog }: View, unit: string): string[] =>
  closureOf(unit, catalog.requirements).filter((name) =>
    /^(nfs4?|cifs|smb3)$/.test(catalog.get(name)?.mount?.fsType ?? ""),
  );

/** If another service of the group runs, a start that systemd has skipped is assumed to be intended. */
function hasRunningPeer(now: Situation, { unit, machine }: Placement): boolean {
  const { state, catalog } = now.view;

  const isRunning = (name: string): boolean => {
    const status = statusOn(now, name, machine);
    return status.state === "ready" || status.state === "starting" || status.code === "restarting";
  };

  return catalog
    .group(unit)
    .filter((name) => name.endsWith(".service") && !isPart(name))
    .some((name) => state.units.get(name)?.desired === "launched" && isRunning(name));
}

/**
 * Moves a unit that cannot start after a failover to the next machine. This is a planned move: the next start waits for the
 * proof of the stop, and for the final backup.
 */
export function decideFailover(
  now: Situation,
  { unit, machine }: Placement,
  { failure, failingSinceMs, awaitsMount, awaitsPeer }: Attempt,
): Verdict<OnwardMove> {
  const { view, nowMs, machines } = now;
  const tried = triedMachines(view.state.stays.get(unit) ?? []);
  if (!tried) return {};
  if (failure === undefined || failingSinceMs === undefined) {
    return awaitsMount || awaitsPeer ? { againMs: POLL_MS } : {};
  }

  if (closureOf(unit, view.catalog.requirements).some((name) => wasFailing(view, name))) return {};

  const failingMs = nowMs - failingSinceMs;
  if (failingMs < FAILING_MS) return { againMs: FAILING_MS - failingMs };
  if (view.state.maintenance || !mayMove(now, unit, machine)) return { againMs: POLL_MS };

  // A second try rarely helps, so it is not worth the outage of a service that runs.
  const mayRepeat = failingMs >= SECOND_TRY_MS && !hasServingPeer(now, unit, machine);
  const targets = eligibleMachines(view, unit)
    .filter((id) => id !== machine && machines.get(id)?.phase === "ready")
    .filter((id) => !tried.includes(id) || mayRepeat)
    .sort((a, b) => tried.lastIndexOf(a) - tried.lastIndexOf(b));
  if (targets.length === 0) return { againMs: POLL_MS };

  return {
    task: { targets, reason: `the failover continues, because ${unit} cannot start there: ${failure}` },
  };
}

/** Whether the unit was failing before its machine did, so that the new machine is not the cause. */
function wasFailing({ state }: View, unit: string): boolean {
  const origin = state.stays.get(unit)?.findLast(({ left }) => left && causeOf(left) !== "failed-start");
  return origin?.left?.wasFailing === true;
}

/** The unit's own sidecars do not count, because they are of no use without it. */
function hasServingPeer(now: Situation, unit: string, machine: string): boolean {
  const { catalog } = now.view;
  return catalog
    .group(unit)
    .filter((name) => isLongRunning(now.view, name) && !catalog.get(name)?.fleet.machineOf.includes(unit))
    .some((name) => name !== unit && servingStatusOn(now, name, machine).state === "ready");
}

function mayMove(now: Situation, unit: string, machine: string): boolean {
  const { view } = now;
  const { catalog } = view;
  const onFailure = catalog.get(unit)?.flotilla.onFailure;

  // OnFailure= decides about a unit that systemd has given up on.
  if (onFailure === "stay" || (onFailure && servingStatusOn(now, unit, machine).code === "process-failed")) {
    return false;
  }

  const group = catalog.group(unit);

  const isBusy = (name: string) =>
    isUnverified(view, name) || movingTo(view, name) !== undefined || view.preparing.has(name);

  // A failing sidecar must not interrupt the service that it follows.
  const isServing = (name: string) =>
    name.endsWith(".service") &&
    catalog.get(unit)?.fleet.machineOf.includes(name) &&
    servingStatusOn(now, name, machine).state === "ready";

  return (
    !group.some((name) => isBusy(name) || isServing(name)) &&
    !isDispensable(now, unit, machine) &&
    !anyFeature((hooks) => hooks.forbidsMove?.(view, group))
  );
}

function eligibleMachines(view: View, unit: string): string[] {
  const placed = view.catalog.group(unit).filter((name) => view.state.placements.has(name));
  return rank(view, placed)
    .inOrder.filter((machine) => refusals(view, placed, machine).length === 0)
    .map(({ id }) => id);
}
