import { lastBackupBy } from "../../../features/datasets/decisions/last-backup.ts";
import type { Decision } from "../../cluster/command.ts";
import type { Placement } from "../../cluster/state.ts";
import type { UnitState } from "../../machine/link.ts";
import { isRunning, type Seen } from "../../reconcile/plan.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import type { View } from "../../schedule/view.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "../situation.ts";

/**
 * How long a unit may fail to stop before its planned move is taken back, in milliseconds. The time counts from the first
 * failure: a stop that is still under way may take as long as the unit allows (TimeoutStopSec=, TimeoutSec=).
 */
export const REFUSING_MS_MAX = 10_000;
/** How long a service may be down for its last backup, in milliseconds. */
export const LAST_BACKUP_MS_MAX = 60_000;

/**
 * Follows a unit that has to stop or to leave its machine. If it cannot, its planned move is taken back, so that its group runs.
 */
export function decideDeparture(now: Situation, unit: string): Verdict<Decision> {
  const { view, machines } = now;
  const placement = view.state.placements.get(unit);
  if (!placement) return {};
  const { machine, bootId, generation } = placement;
  const seen = machines.get(machine);
  const last = lastBackupBy(view, unit, machine);
  if (last?.isDue && seen?.units) {
    // This unit saves the stopped service. After a good run it may leave the machine too.
    const observed = seen.units.of(unit);
    const outcome = judgeLastRun(observed, generation);
    const startedAt = observed.state?.run?.startedAtMs ?? 0;
    if (outcome === "bad")
      return stay(view, placement, `${unit} failed to take the final snapshot of ${last.of}`);
    if (outcome === "good")
      return { task: { kind: "saved", unit: last.of, by: unit, machine, startedAt, last: generation } };
    const held = { machine, bootId, units: [{ unit, generation }] };
    const reason = `the result of the final snapshot of ${last.of} is unknown`;
    if (outcome === "unseen") return { task: { kind: "renew-generation", held, reason } };
  }
  const problem = seen?.unitProblem(unit);
  if (last?.isDue && problem === undefined) {
    const reason = `${unit} did not finish the final snapshot of ${last.of} within ${LAST_BACKUP_MS_MAX / 1_000} s`;
    return { ...stay(view, placement, reason), holdMs: LAST_BACKUP_MS_MAX };
  }
  if (problem === undefined) return {};
  const { kind } = wantedOn(view, machine, unit);
  const isUp = isRunning({ active: seen?.units?.of(unit).active });
  const isRefusal = last?.isDue || kind === "absent" || (kind === "loaded" && isUp);
  if (!isRefusal) return {};
  return { ...stay(view, placement, problem), holdMs: REFUSING_MS_MAX };
}

function stay(view: View, { unit, machine }: Placement, reason: string): Verdict<Decision> {
  const units = stayingWith(view, unit, machine);
  // No unit can stay on a machine that shuts down. It waits until the machine is off.
  if (!units || view.state.machines.get(machine)?.status !== "up") return {};
  return { task: { kind: "stay", machine, units, reason } };
}

/** The moving units that have to stay together. Undefined: they come from different machines, so they cannot. */
function stayingWith({ state, catalog }: View, unit: string, machine: string): string[] | undefined {
  const { moves, placements, homes } = state;
  if (!moves.has(unit)) return [unit];
  const units = catalog.group(unit).filter((one) => moves.has(one));
  const isFromHere = (one: string) => (placements.get(one)?.machine ?? homes.get(one)) === machine;
  return units.every(isFromHere) ? units : undefined;
}

/** The result of a unit's run in this generation. `unseen`: it has ended, and nobody knows how. */
function judgeLastRun(
  seen: Seen & { readonly state: UnitState | undefined },
  generation: number,
): "under-way" | "good" | "bad" | "unseen" {
  const { gate, asked, started, isStarting, state } = seen;
  if (gate !== generation || started !== generation || isStarting || isRunning(seen)) return "under-way";
  const run = asked === generation ? state?.run : undefined;
  if (run === undefined || run.isPast) return "unseen";
  return run.isGood ? "good" : "bad";
}
