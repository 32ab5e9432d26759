import type { Stay } from "../../cluster/placement-history.ts";
import type { Placement } from "../../cluster/state.ts";
import { lossesOfMove } from "../../data/planned-loss.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { refusals } from "../../schedule/constraint.ts";
import { movingTo } from "../../schedule/destination.ts";
import { rank } from "../../schedule/ranking.ts";
import type { View } from "../../schedule/view.ts";
import { isPart } from "../../unit/unit.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "../situation.ts";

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

/** Begins the reason of each move. The placement history keeps it, so the next leader knows which machines were tried. */
const onward = "the failover continues";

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
  /** Why the unit does not run at this moment. */
  readonly failure?: string | undefined;
}

export interface OnwardMove {
  /** In order of preference. */
  readonly targets: readonly string[];
  readonly reason: string;
}

/**
 * The machines that the present failover has left again, oldest first; undefined: the unit did not come here by a failover.
 * The history is short, which also limits the number of moves.
 */
export function triedMachines(stays: readonly Stay[]): string[] | undefined {
  const earlier = stays.slice(0, -1);
  const origin = earlier.findLastIndex(({ left }) => !left?.why.includes(onward));
  const left = earlier[origin]?.left;
  if (!left || left.awayFrom === null || (left.proof === "stopped" && left.why !== "its machine shut down"))
    return undefined;
  return earlier.slice(origin + 1).map(({ machine }) => machine);
}

/** Adds the present state of the unit to `before`. */
export function observeAttempt(now: Situation, placement: Placement, before: Attempt): Attempt {
  const { view, machines, nowMs } = now;
  const { unit, machine, generation } = placement;
  if (before.isComplete || nowMs - (before.activeSinceMs ?? nowMs) >= STEADY_MS) return { isComplete: true };
  const host = machines.get(machine);
  const seen = host?.units?.of(unit);
  if (!seen) return { isComplete: false };
  if (seen.active === "active" || seen.active === "reloading") {
    const activeSinceMs = before.activeSinceMs ?? nowMs;
    return { isComplete: false, hasRun: true, failingSinceMs: before.failingSinceMs, activeSinceMs };
  }
  const hasExited = seen.active === "failed" || seen.state?.sub.startsWith("auto-restart");
  const isStarting = seen.active === "activating" && !hasExited;
  const remote = seen.isStarting ? fileServerMounts(view, unit) : [];
  const mounting = remote.find((mount) => host?.units?.of(mount).active === "activating");
  const mountingSinceMs = mounting === undefined ? undefined : (before.mountingSinceMs ?? nowMs);
  const failure =
    host?.unitProblem(unit) ??
    (hasExited && seen.started === generation ? "the unit failed" : undefined) ??
    (nowMs - (mountingSinceMs ?? nowMs) >= MOUNT_MS ? `${mounting} does not finish mounting` : undefined) ??
    (!before.hasRun && isSkipped(now, placement) ? "a condition of the unit is not met" : undefined);
  // A start that ends in a failure, such as a timeout, has been failing since it began.
  const sinceMs = before.startingSinceMs ?? before.mountingSinceMs ?? nowMs;
  return {
    isComplete: false,
    hasRun: before.hasRun,
    failure,
    failingSinceMs: before.failingSinceMs ?? (failure === undefined ? undefined : sinceMs),
    startingSinceMs: isStarting ? (before.startingSinceMs ?? nowMs) : undefined,
    mountingSinceMs,
    awaitsMount: remote.length > 0,
  };
}

/** Other mounts may be slow for a good reason: they replay a journal, or wait for a replica on the failed machine. */
const fileServerMounts = ({ catalog }: View, unit: string): string[] =>
  closureOf(unit, catalog.requirements).filter((name) =>
    /^(nfs4?|cifs|smb3)$/.test(catalog.get(name)?.mount?.fsType ?? ""),
  );

/** Whether systemd has skipped the start. Beside another service that runs, this is taken to be intended. */
function isSkipped({ view, machines }: Situation, { unit, machine, generation }: Placement): boolean {
  const units = machines.get(machine)?.units;
  if (!units) return false;
  const { started, isStarting, active } = units.of(unit);
  const isServing = (name: string) =>
    name.endsWith(".service") &&
    !isPart(name) &&
    view.state.units.get(name)?.desired === "launched" &&
    (isRunning(units.of(name)) || units.of(name).isStarting);
  const hasEnded = started === generation && isStarting === false && !isRunning({ active });
  return hasEnded && !view.catalog.group(unit).some(isServing);
}

/**
 * Moves a unit that cannot start after a failover to the next machine. This is a planned move: the next start waits for the
 * proof of the stop, and for the final backup.
 */
export function decideFailover(
  now: Situation,
  { unit, machine }: Placement,
  { failure, failingSinceMs, awaitsMount }: Attempt,
): Verdict<OnwardMove> {
  const { view, nowMs, machines } = now;
  const tried = triedMachines(view.state.stays.get(unit) ?? []);
  if (!tried) return {};
  if (failure === undefined || failingSinceMs === undefined) return awaitsMount ? { againMs: POLL_MS } : {};
  const failingMs = nowMs - failingSinceMs;
  if (failingMs < FAILING_MS) return { againMs: FAILING_MS - failingMs };
  if (view.state.maintenance || !mayMove(now, unit, machine)) return { againMs: POLL_MS };
  const targets = fitMachines(view, unit)
    .filter((id) => id !== machine && machines.get(id)?.phase === "ready")
    .filter((id) => !tried.includes(id) || failingMs >= SECOND_TRY_MS)
    .sort((a, b) => tried.lastIndexOf(a) - tried.lastIndexOf(b));
  if (targets.length === 0) return { againMs: POLL_MS };
  return { task: { targets, reason: `${onward}, because ${unit} cannot start there: ${failure}` } };
}

function mayMove({ view, machines }: Situation, unit: string, machine: string): boolean {
  const { state, catalog } = view;
  const onFailure = catalog.get(unit)?.flotilla.onFailure;
  // OnFailure= decides about a unit that systemd has given up on.
  if (onFailure === "stay" || (onFailure && machines.get(machine)?.units?.of(unit).active === "failed"))
    return false;
  const group = catalog.group(unit);
  const isBusy = (name: string) =>
    state.units.get(name)?.trial || movingTo(view, name) !== undefined || view.preparing.has(name);
  // A failing sidecar must not interrupt the service that it follows.
  const isServing = (name: string) =>
    name.endsWith(".service") &&
    catalog.get(unit)?.fleet.machineOf.includes(name) &&
    machines.get(machine)?.units?.of(name).active === "active";
  return !group.some((name) => isBusy(name) || isServing(name)) && lossesOfMove(view, group).length === 0;
}

function fitMachines(view: View, unit: string): string[] {
  const placed = view.catalog.group(unit).filter((name) => view.state.placements.has(name));
  return rank(view, placed)
    .inOrder.filter((machine) => refusals(view, placed, machine).length === 0)
    .map(({ id }) => id);
}
