// Decides what to do about a unit that has failed (OnFailure=) or is unhealthy (OnUnhealthy=): restart it, move it, or
// give it up. The delay doubles with each failure of the last hour. The failures are in the replicated state, so a new
// leader continues the count.

import type { Failure } from "../../../core/cluster/failures.ts";
import type { ClusterState, Placement } from "../../../core/cluster/state.ts";
import { type Recovery, restartOf } from "../../../core/leader/decisions/recovery.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { startingPeer } from "../../../core/leader/decisions/slow-starts.ts";
import { type Checks, servingStatusOn, statusOn } from "../../../core/leader/decisions/status.ts";
import { setupWaitMsMax } from "../../../core/leader/machines/setup-queue.ts";
import type { View } from "../../../core/schedule/view.ts";
import { movingTo } from "../../../core/schedule/wanted.ts";
import type { FlotillaOptions } from "../../../core/unit/flotilla.ts";
import { healthFailureOf } from "../state.ts";
import { hasData } from "./slow-starts.ts";

/** Delays before a failed unit is moved or restarted, in milliseconds: the first one, doubled each time up to the second one. */
const DELAY_MS_FIRST = 1_000;
const DELAY_MS_MAX = 300_000;

/** How long a failure counts against the limit, in milliseconds. */
const WINDOW_MS = 3_600_000;

/** The failures of a unit that count at `atMs`, in milliseconds since the epoch. */
const recentFailures = ({ failures }: ClusterState, atMs: number, unit: string): Failure[] =>
  (failures.get(unit) ?? []).filter(({ at }) => atMs - at < WINDOW_MS);

/** Milliseconds left of the delay after a failure at `atMs`, a date by some member's clock: never more than the delay itself. */
function delayLeftMs({ view, wallMs }: Situation, unit: string, atMs: number): number {
  const failures = recentFailures(view.state, wallMs, unit).length;
  const delayMs = Math.min(DELAY_MS_FIRST * 2 ** Math.max(0, failures - 1), DELAY_MS_MAX);
  return Math.min(atMs + delayMs - wallMs, delayMs);
}

const afterMaintenance: Recovery = { note: "the unit will not move until maintenance mode ends" };

const describeDelay = (ms: number): string => `in ${(Math.max(0, ms) / 1000).toFixed(1)} s`;

/** How long a unit has to be in state failed before that counts, in milliseconds: a new start may be under way. */
const STABLE_MS = 500;

/** OnFailure=: records a failure, which the next leader then knows too. The unit moves after a growing delay, or stays failed. */
export function decideFailure(now: Situation, unit: string): Recovery {
  const { view, wallMs } = now;
  const placement = failedPlacement(now, unit);
  if (!placement) return {};

  const { machine, bootId, generation } = placement;
  const givesUp = reasonToGiveUp(view, wallMs, placement);
  const recorded = view.state.failures.get(unit)?.at(-1);

  // Its health check may have recorded this failure already. The decision to stop restarting it may still be due.
  if (recorded?.generation === generation && givesUp === null) {
    if (view.state.maintenance) return afterMaintenance;

    const againMs = delayLeftMs(now, unit, recorded.at);
    if (againMs > 0) return { againMs, note: `failed; moving to another machine ${describeDelay(againMs)}` };
    return { task: { do: "move", reason: "the unit failed" }, note: "failed; moving to another machine now" };
  }

  const note =
    view.catalog.get(unit)?.flotilla.onFailure === "move"
      ? "failed; will move to another machine"
      : undefined;

  const placed = { machine, bootId, units: [{ unit, generation }] };
  return {
    task: { do: "agree", command: { kind: "failed", held: placed, givesUp } },
    stableForMs: STABLE_MS,
    note,
  };
}

/** The placement in which a launched unit with OnFailure= has failed. */
function failedPlacement(now: Situation, unit: string): Placement | undefined {
  const { view } = now;
  const placement = view.state.placements.get(unit);
  if (!placement || view.catalog.get(unit)?.flotilla.onFailure === undefined) return undefined;

  const { desired, trial } = view.state.units.get(unit) ?? {};

  // A unit that fails while a new definition is verified is rolled back instead.
  if (desired !== "launched" || trial !== undefined || view.state.rests.has(unit)) return undefined;
  if (movingTo(view, unit) !== undefined) return undefined;

  const { machine } = placement;
  const isPresent = statusOn(now, unit, machine).state === "failed";
  return isPresent && servingStatusOn(now, unit, machine).code === "process-failed" ? placement : undefined;
}

function reasonToGiveUp(view: View, wallMs: number, { unit, generation }: Placement): string | null {
  const { onFailure, onFailureLimit = 0 } = view.catalog.get(unit)?.flotilla ?? {};
  if (onFailure === "stay") return "the unit failed and has OnFailure=stay";

  const failures = recentFailures(view.state, wallMs, unit).filter((one) => one.generation !== generation);
  if (failures.length < onFailureLimit) return null;
  return `the unit failed ${failures.length + 1} times and reached OnFailureLimit=${onFailureLimit}`;
}

/** Time for new health checks before a remedy once the machine is back, in milliseconds: the unit may have recovered. */
const RECHECK_MS = 3_000;

/** The action for an unhealthy unit. In a crash loop (`isRestarting`), OnFailure= takes precedence. */
export function remedyFor(
  options: FlotillaOptions | undefined,
  isRestarting: boolean,
): "restart" | "move" | "none" {
  const onFailure = isRestarting ? options?.onFailure : undefined;
  if (onFailure !== undefined) return onFailure === "move" ? "move" : "none";
  return options?.health?.onUnhealthy ?? "none";
}

/** OnUnhealthy=: restarts or moves an unhealthy unit, after a growing delay, until it has failed too often. */
export function decideRemedy(now: Situation, unit: string): Recovery {
  const { view, nowMs, machines } = now;
  const failure = healthFailureOf(view.state, unit);
  const options = view.catalog.get(unit)?.flotilla;
  const remedy = failure ? remedyFor(options, failure.isRestarting === true) : "none";
  if (!failure || remedy === "none" || (failure.isStarting && hasData(view.catalog, unit))) return {};

  // Failures are counted as of the time when the unit became unhealthy, so that recovery does not resume an hour later.
  const failures = recentFailures(view.state, failure.at, unit).length;
  if (failures > (options?.onFailureLimit ?? 0)) {
    return { note: `failed ${failures} times within an hour; no further automatic recovery` };
  }

  const placement = recoverablePlacement(now, unit);
  if (!placement) return {};
  if (remedy === "move" && view.state.maintenance) return afterMaintenance;

  const recheckedMs =
    (machines.get(placement.machine)?.obeysSinceMs ?? 0) + setupWaitMsMax(machines.size) + RECHECK_MS;

  const againMs = Math.max(delayLeftMs(now, unit, failure.at), recheckedMs - nowMs);
  const note = `unhealthy; ${remedy === "restart" ? "restarting" : "moving to another machine"} ${describeDelay(againMs)}`;
  if (againMs > 0) return { againMs, note };
  if (remedy === "move") return { task: { do: "move", reason: "the unit was unhealthy" }, note };

  return { task: { do: "agree", command: restartOf(view, placement, `${unit} was unhealthy`) }, note };
}

/** Postpones a move while another service of the group is still starting with data. */
export function afterPeers(now: Situation, checks: Checks, unit: string, recovery: Recovery): Recovery {
  const machine = now.view.state.placements.get(unit)?.machine;
  const peer = recovery.task?.do === "move" && startingPeer(now, checks, unit, machine);
  return peer ? { againMs: RECHECK_MS, note: `the unit will not move while ${peer} is starting` } : recovery;
}

/** The placement of a launched unit that can be restarted or moved now. */
function recoverablePlacement(now: Situation, unit: string): Placement | undefined {
  const { view, machines } = now;
  const { units, rests, placements } = view.state;
  if (units.get(unit)?.desired !== "launched" || rests.has(unit) || movingTo(view, unit) !== undefined) {
    return undefined;
  }

  const placement = placements.get(unit);
  const isUp = placement && view.state.machines.get(placement.machine)?.status === "up";
  const machine = isUp ? machines.get(placement.machine) : undefined;

  // OnFailure= decides about a unit that has failed since, even if that failure is not recorded yet.
  const hasFailed = placement && servingStatusOn(now, unit, placement.machine).code === "process-failed";
  if (hasFailed && view.catalog.get(unit)?.flotilla.onFailure !== undefined) return undefined;
  return machine?.phase === "ready" ? placement : undefined;
}
