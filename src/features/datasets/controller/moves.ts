import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { AllowedLoss, MoveConsent, MovingUnits } from "../../../core/leader/planned-moves.ts";
import { awaitChange, type Waiting } from "../../../core/leader/watchers.ts";
import type { View } from "../../../core/schedule/view.ts";
import { FlotillaError } from "../../../util/error.ts";
import { finalBackupBy, futureBackupUnit } from "../decisions/final-backup.ts";
import { holdingData, isWithinLimit, lossesOfMove, refuseLosses } from "../decisions/placement.ts";
import { backupUnitsInGroup } from "../decisions/spec.ts";

/** Longest wait for the record that a unit runs with its newest data, in milliseconds. */
const NOTED_MS_MAX = 5_000;
/** A backup that is younger than this, in milliseconds, is recent enough. */
const FRESH_MS = 15_000;

/**
 * Checks a move against `allowed`, and backs up running services so that their final backup is short. Returns the services
 * that move without a final backup.
 * @throws FlotillaError `data-loss`; `move-refused` if a backup fails, because the final backup would fail as well
 */
export async function secureData(
  context: LeaderContext,
  { units, running }: MovingUnits,
  allowed: AllowedLoss,
  waiting: Waiting,
): Promise<MoveConsent> {
  const { view, clock } = context;
  const { backups, failures, placements } = view.state;
  const holding = holdingData(view, units);
  // Damaged data may be the cause of a failure, so the snapshot from before it is the better choice.
  const hasFailed = (unit: string) => failures.get(unit)?.at(-1)?.machine === placements.get(unit)?.machine;
  const failsOver = (unit: string) =>
    allowed === "failover" &&
    (!futureBackupUnit(view, unit) || (hasFailed(unit) && backups.get(unit)?.at != null)) &&
    isWithinLimit(view, unit, clock.wall());
  const losses = lossesOfMove(view, units).filter(({ unit }) => !failsOver(unit));
  if (allowed !== "any") refuseLosses(losses);
  const lossy = new Set([...holding.filter(failsOver), ...losses.map(({ unit }) => unit)]);

  for (const unit of units) {
    const { by: lastBy, at, failingSince } = backups.get(unit) ?? {};
    const by = futureBackupUnit(view, unit)?.by ?? (lossy.has(unit) ? lastBy : undefined);
    if (by === undefined) continue;
    if (!running.includes(unit)) {
      if (allowed === "any" && failingSince !== undefined) lossy.add(unit);
      continue;
    }
    const isNoted = () => futureBackupUnit(view, unit)?.isNoted !== false || undefined;
    // A service that keeps crashing is never seen running. Its data are marked after its stop, in time for the final backup.
    if (!(await awaitChange(waiting, [unit], NOTED_MS_MAX, isNoted)) && allowed === "failover") continue;
    const isFresh = clock.wall() - (at ?? 0) < FRESH_MS && failingSince === undefined;
    if ((isFresh && allowed !== "any") || (await runBackup(context, by))) continue;
    if (allowed !== "any" && !lossy.has(unit))
      throw new FlotillaError(
        "move-refused",
        `${by} could not take a snapshot of ${unit}; nothing was stopped`,
        {
          hint: `see flotillactl journal ${by}; retry with flotillactl backup run ${unit}`,
        },
      );
    lossy.add(unit);
  }
  return supports(view.state, "datasets") && lossy.size > 0 ? { lossy: [...lossy] } : {};
}

async function runBackup({ view, controllers }: LeaderContext, by: string): Promise<boolean> {
  return (await controllers.get(view.state.placements.get(by)?.machine ?? "")?.link?.start(by)) === "done";
}

/** The present step in the planned move of a unit's group, as shown to users. */
export function describeStage(view: View, unit: string): string {
  const { placements, moves } = view.state;
  const isLeaving = (one: string) => placements.has(one) && moves.has(one);
  for (const one of backupUnitsInGroup(view.catalog, unit).filter(isLeaving)) {
    const last = finalBackupBy(view, one, placements.get(one)?.machine ?? "");
    if (last?.isDue) return `${one} is taking the final snapshot of ${last.of}`;
  }
  const stopping = view.catalog
    .group(unit)
    .find((one) => isLeaving(one) && !view.catalog.get(one)?.flotilla.backup);
  return stopping === undefined ? "starting on the target machine" : `stopping ${stopping}`;
}
