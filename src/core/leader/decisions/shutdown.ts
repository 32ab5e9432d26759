import { firstAnswer } from "../../schedule/hooks.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "../situation.ts";
import { REFUSING_MS_MAX } from "./departure.ts";

/**
 * Lets a shutdown proceed although units are still placed on the machine, because they have stopped making progress: a mount
 * is busy, or the final backup fails. A service that is stopping is limited only by its TimeoutStopSec=.
 */
export function decideShutdown({ view, machines }: Situation, id: string): Verdict<"proceed"> {
  if (view.state.machines.get(id)?.status !== "draining") return {};
  const placed = [...view.placedOn(id)];
  const isStopping = (unit: string): boolean =>
    unit.endsWith(".service") && machines.get(id)?.units?.of(unit).active === "deactivating";
  if (placed.some(isStopping)) return {};
  const finalWorkMs = firstAnswer((hooks) => hooks.finalWorkMs?.(view, placed)) ?? 0;
  return { task: "proceed", holdMs: REFUSING_MS_MAX + finalWorkMs };
}
