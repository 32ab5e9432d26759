import type { Stay } from "../../cluster/placement-history.ts";
import type { Placement } from "../../cluster/state.ts";
import { lossesOfMove } from "../../data/planned-loss.ts";
import { refusals } from "../../schedule/constraint.ts";
import { movingTo } from "../../schedule/destination.ts";
import { rank } from "../../schedule/ranking.ts";
import type { View } from "../../schedule/view.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "../situation.ts";

/** Times are in milliseconds. A start may fail for this long before the next machine is tried: a retry often succeeds. */
const FAILING_MS = 3_000;
/** The same for a machine on which this failover has failed already. */
const SECOND_TRY_MS = 60_000;
/** A unit that has been active for this long has completed its failover. */
const STEADY_MS = 5_000;
/** No event for the unit reports that another machine has become available. */
const POLL_MS = 1_000;

/** Begins the reason of each move. The placement history keeps it, so the next leader knows which machines were tried. */
const onward = "the failover continues";

/** The leader's observations of a unit on the machine that it has failed over to. */
export interface Attempt {
  readonly isComplete: boolean;
  readonly failingSinceMs?: number | undefined;
  readonly activeSinceMs?: number | undefined;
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
export function observeAttempt(
  { machines, nowMs }: Situation,
  { unit, machine, generation }: Placement,
  before: Attempt,
): Attempt {
  if (before.isComplete || nowMs - (before.activeSinceMs ?? nowMs) >= STEADY_MS) return { isComplete: true };
  const host = machines.get(machine);
  const seen = host?.units?.of(unit);
  if (!seen) return { isComplete: false };
  if (seen.active === "active" || seen.active === "reloading")
    return { ...before, failure: undefined, activeSinceMs: before.activeSinceMs ?? nowMs };
  const hasExited = seen.active === "failed" || seen.state?.sub.startsWith("auto-restart");
  const failure =
    host?.unitProblem(unit) ?? (hasExited && seen.started === generation ? "the unit failed" : undefined);
  return {
    isComplete: false,
    failure,
    failingSinceMs: before.failingSinceMs ?? (failure === undefined ? undefined : nowMs),
  };
}

/**
 * Moves a unit that cannot start after a failover to the next machine. This is a planned move: the next start waits for the
 * proof of the stop, and for the final backup.
 */
export function decideFailover(
  now: Situation,
  { unit, machine }: Placement,
  { failure, failingSinceMs }: Attempt,
): Verdict<OnwardMove> {
  const { view, nowMs, machines } = now;
  const tried = triedMachines(view.state.stays.get(unit) ?? []);
  if (!tried || failure === undefined || failingSinceMs === undefined) return {};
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
