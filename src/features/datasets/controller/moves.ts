// A planned move ends with a final backup while the service is down, and the outage lasts as long as that backup.
// Before the move is committed, this file therefore takes snapshots of the running service until one is short. It
// refuses the move if the final backup would fail or the target has no room.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type {
  AllowedLoss,
  MoveConsent,
  MovingUnits,
  Preparation,
} from "../../../core/leader/planned-moves.ts";
import { awaitChange, unlessAborted } from "../../../core/leader/watchers.ts";
import { scaleTimeout } from "../../../core/machine/ssh/lifetime.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { formatSize } from "../../../core/unit/values.ts";
import type { Clock } from "../../../util/clock.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { declaredPaths } from "../decisions/data-loss.ts";
import { finalBackupBy, futureBackupUnit } from "../decisions/final-backup.ts";
import { isWithinLimit, lossesOfMove, refuseLosses, unitsWithData } from "../decisions/placement.ts";
import { directoriesOf } from "../decisions/saved-directories.ts";
import { nextSnapshotLimitMs, PREPARATORY_MS_MAX } from "../decisions/snapshot-cost.ts";
import { backupUnitsInGroup, specOf } from "../decisions/spec.ts";
import { skipWithoutStandby } from "../scripts/data-marks.ts";
import { remedyFor } from "./snapshot-costs.ts";

/** Longest wait for the record that a unit runs with its newest data, in milliseconds. */
const NOTED_MS_MAX = 5_000;

/** A backup that is younger than this, in milliseconds, is recent enough. */
const FRESH_MS = 15_000;

/**
 * Checks a move against `allowed`, and backs up running services so that their final backup is short. Returns the services
 * that move without a final backup.
 * @throws FlotillaError `data-loss`; `move-refused` if the final backup would fail or take too long, or the target is full
 */
export async function secureData(
  context: Leader,
  { to, units, running }: MovingUnits,
  allowed: AllowedLoss,
  preparation: Preparation,
): Promise<MoveConsent> {
  const { view, clock } = context;
  const { backups, failures, placements } = view.state;
  const withData = unitsWithData(view, units);

  // Damaged data may be the cause of a failure, so the snapshot from before it is the better choice.
  const hasFailed = (unit: string) => failures.get(unit)?.at(-1)?.machine === placements.get(unit)?.machine;

  const failsOver = (unit: string) =>
    allowed === "failover" &&
    (!futureBackupUnit(view, unit) || (hasFailed(unit) && backups.get(unit)?.at != null)) &&
    isWithinLimit(view, unit, clock.wall());

  const losses = lossesOfMove(view, units).filter(({ unit, isOfState }) => isOfState || !failsOver(unit));
  if (allowed !== "any") refuseLosses(losses);

  // The consent to leave a directory behind does not waive the final backup of the others.
  const unsaved = losses.map(({ unit }) => unit).filter((unit) => !futureBackupUnit(view, unit));
  const lossy = new Set([...withData.filter(failsOver), ...unsaved]);

  for (const unit of units) {
    const { by: lastBy, at, failingSince } = backups.get(unit) ?? {};
    const by = futureBackupUnit(view, unit)?.by ?? (lossy.has(unit) ? lastBy : undefined);
    if (by === undefined) continue;

    view.preparatoryMs?.delete(by);
    if (allowed !== "failover") await unlessAborted(preparation.signal, expectRoom(context, unit, to));

    if (!running.includes(unit)) {
      if (allowed === "any" && failingSince !== undefined) lossy.add(unit);
      continue;
    }

    const limitMs =
      allowed === "failover"
        ? NOTED_MS_MAX
        : scaleTimeout(NOTED_MS_MAX, { patienceMs: view.state.lease.ttlMs });

    const isNoted = () => futureBackupUnit(view, unit)?.isNoted !== false || undefined;

    // A service that keeps crashing is never seen running. Its data are marked after its stop, in time for the final backup.
    if (!(await awaitChange(preparation, [unit], limitMs, isNoted)) && allowed === "failover") continue;

    // An empty dataset has no standby. If a file appears before the stop, the final backup fails and cancels the move.
    if (!view.state.newestData.has(unit) && (await isEmpty(context, unit))) continue;

    const isFresh = clock.wall() - (at ?? 0) < FRESH_MS && failingSince === undefined;
    if (isFresh && allowed !== "any") continue;

    // A failed service must not wait for several snapshots, and a lossy move has no final one to predict.
    const mustFit = allowed !== "failover" && !lossy.has(unit);
    const refusal = await takeSnapshots(context, { unit, by, mustFit }, preparation);
    if (!refusal) continue;
    if (allowed !== "any" && !lossy.has(unit)) throw refusal;

    lossy.add(unit);
  }

  return lossy.size > 0 ? { lossy: [...lossy] } : {};
}

async function isEmpty({ view, controllers }: Leader, unit: string): Promise<boolean> {
  const paths = declaredPaths(view, unit);
  if (!paths) return false;

  const questions = directoriesOf(paths).map((directory) => `contents ${directory}`);
  const inspection = await controllers.get(view.homeOf(unit) ?? "")?.link?.lookAhead([], [], questions);
  return questions.every((question) => inspection?.answers?.get(question) === "missing");
}

/** Backs up a running service; with `mustFit`, until a snapshot is short. Returns why a final snapshot would not succeed. */
async function takeSnapshots(
  leader: Leader,
  { unit, by, mustFit }: { readonly unit: string; readonly by: string; readonly mustFit: boolean },
  preparation: Preparation,
): Promise<FlotillaError | undefined> {
  const { clock, signal, report } = preparation;
  const home = leader.controllers.get(leader.view.homeOf(by) ?? "");
  const observed = () => home?.units?.of(by);

  // systemd reports a skipped run as a successful start.
  const hasStandby = () => !observed()?.dropIn?.includes(skipWithoutStandby) || undefined;
  if (!(await awaitChange(preparation, [by], NOTED_MS_MAX, hasStandby))) return snapshotFailed(unit, by);

  const isUsuallyLong = (leader.snapshotCosts.ifHigh(unit)?.durationMs ?? 0) > PREPARATORY_MS_MAX;
  let step = `taking a snapshot of ${unit} while it runs`;
  let previousMs: number | undefined;

  for (let round = 1; ; round++) {
    signal.throwIfAborted();
    if (!home?.link) return snapshotFailed(unit, by);

    report(step);

    // systemd merges the start with a run that is under way.
    const isJoined = round === 1 && isRunning({ active: observed()?.active });
    const beganMs = clock.now();
    const limitMs = previousMs && nextSnapshotLimitMs(previousMs);
    const result = await within(clock, limitMs, unlessAborted(signal, home.link.start(by)));
    if (result === "late") return tooSlow(leader, unit, previousMs ?? 0);
    if (result !== "done") return snapshotFailed(unit, by);
    if (!mustFit) return undefined;
    if (leader.view.state.newestData.get(unit)?.copy?.check?.damage) {
      return new FlotillaError("move-refused", `the replica of ${unit} is damaged; nothing was stopped`, {
        hint: "the cluster rebuilds it; repeat the command when flotillactl ready passes",
      });
    }

    const joined = isJoined ? observed()?.state?.run : undefined;
    const tookMs = Math.max(clock.now() - beganMs, joined ? clock.now() - joined.beganMs : 0);
    if (tookMs <= PREPARATORY_MS_MAX) {
      leader.view.preparatoryMs = (leader.view.preparatoryMs ?? new Map()).set(by, tookMs);
      return undefined;
    }

    // A burst of writes that ended before the request can make the next run longer than one that was under way.
    if (!isJoined || isUsuallyLong) previousMs = tookMs;
    step = `taking snapshot ${round + 1} of ${unit} while it runs, because the last one took ${seconds(tookMs)}`;
  }
}

const within = <T>(clock: Clock, limitMs: number | undefined, work: Promise<T>): Promise<T | "late"> =>
  new Promise((resolve, reject) => {
    const cancel = limitMs === undefined ? undefined : clock.after(limitMs, () => resolve("late"));
    work.then(resolve, reject).finally(cancel);
  });

const seconds = (ms: number): string => `${Math.round(ms / 1000)} s`;

const snapshotFailed = (unit: string, by: string): FlotillaError =>
  new FlotillaError("move-refused", `${by} could not take a snapshot of ${unit}; nothing was stopped`, {
    hint: `see flotillactl journal ${by}; retry with flotillactl backup run ${unit}`,
  });

const tooSlow = (leader: Leader, unit: string, tookMs: number): FlotillaError =>
  new FlotillaError(
    "move-too-slow",
    `${unit} would be down too long for its final snapshot: one snapshot took ${seconds(tookMs)}, and the next over ` +
      `${seconds(nextSnapshotLimitMs(tookMs))} (the limit is ${seconds(PREPARATORY_MS_MAX)}); nothing was stopped`,
    {
      hint: `${remedyFor(leader, unit)}; to accept the downtime instead, stop the services of its group, move it, and start them`,
    },
  );

/** The files that database kinds leave out of their snapshots. */
const UNSAVED = ["pgdata", "*.new", "temp-*.rdb"].map((pattern) => `--exclude=${pattern}`);

/** Refuses a target that is known to lack the room for a restore. Otherwise a failed restore reverts the move. */
async function expectRoom(
  { view, controllers, log }: LeaderContext,
  unit: string,
  to: string,
): Promise<void> {
  const { catalog } = view;
  const kind = catalog.get(unit)?.flotilla.data?.kind;
  const { directory } = specOf(catalog, unit);
  const [source, target] = [view.homeOf(unit) ?? "", to].map((machine) => controllers.get(machine)?.link);

  // The file system of a mount unit may not be mounted on the target yet.
  const needsMount = closureOf(unit, catalog.requirements).some((one) => one.endsWith(".mount"));
  if (!kind || !directory || !source || !target || needsMount || !futureBackupUnit(view, unit)) return;

  const unknown = (error: unknown): string => {
    log("warning", `could not check the room for a move: ${describeError(error)}`, { unit, machine: to });
    return "";
  };

  const room = await target.measureData("room", directory).catch(unknown);
  const size =
    room &&
    (await source.measureData("size", directory, room, ...(kind === "files" ? [] : UNSAVED)).catch(unknown));
  if (Number(size) > Number(room)) {
    throw new FlotillaError(
      "move-refused",
      `${unit} has ${formatSize(Number(size))} of data, and machine ${to} has ${formatSize(Number(room))} free for ${directory}; nothing was stopped`,
      { hint: "free up space there, for example with flotillactl data delete, or choose another machine" },
    );
  }
}

/** The present step in the planned move of a unit's group, as shown to users. */
export function describeStage({ view, controllers }: LeaderContext, unit: string): string {
  const { placements, moves } = view.state;
  const isLeaving = (one: string) => placements.has(one) && moves.has(one);
  for (const one of backupUnitsInGroup(view.catalog, unit).filter(isLeaving)) {
    const last = finalBackupBy(view, one, placements.get(one)?.machine ?? "");
    if (last?.isDue) return `${one} is taking the final snapshot of ${last.of}`;
  }

  const stopping = view.catalog
    .group(unit)
    .find((one) => isLeaving(one) && !view.catalog.get(one)?.flotilla.backup);
  if (stopping !== undefined) return `stopping ${stopping}`;

  for (const one of backupUnitsInGroup(view.catalog, unit)) {
    const restored = view.catalog.get(one)?.flotilla.restores;
    const { active } = controllers.get(view.homeOf(one) ?? "")?.units?.of(one) ?? {};
    if (restored !== undefined && active === "activating") return `restoring the data of ${restored}`;
  }

  return "starting on the target machine";
}
