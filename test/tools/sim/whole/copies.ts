import type { Command } from "../../../../src/core/cluster/command.ts";
import type { ClusterState } from "../../../../src/core/cluster/state.ts";
import type { DataMark, MarkAnswer } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { unsavedMs } from "../../../../src/features/datasets/state/dataset.ts";
import { createSnapshots } from "./snapshots.ts";
import type { World } from "./world.ts";

/** The service whose data are followed, what restores them, and what saves them. */
export const keeping = {
  unit: "keep.service",
  restorer: "keep-restore.service",
  saver: "keep-backup.service",
} as const;

/**
 * The data of one service on the machines' own disks, which outlive boots, and its snapshots. `written` grows with everything
 * that it writes anywhere: who starts with less than there has to be has old data.
 */
export interface Copies {
  /** What the restore unit does, with the drop-in that it was loaded with; false: it fails. */
  restore(machine: string, source: string): boolean;
  /** What the backup unit does, with the drop-in that it was loaded with; false: it fails. */
  save(machine: string, source: string): boolean;
  /** How many times as long as another one this run of the backup unit takes. */
  weight(source: string): number;
  mark(machine: string, mark: DataMark): MarkAnswer;
  /** The snapshots as restic lists them. */
  list(): string;
  /** The service is up, and writes from now on until its end. */
  began(machine: string, bootId: string): void;
  ended(machine: string, bootId: string): void;
  /** A cluster has applied this: after a loss, what had not been saved may be missing. */
  applied(command: Command, state: ClusterState): void;
  /** For how long backups have succeeded without a break, up to now, in milliseconds. */
  succeedingMs(): number;
}

export interface Copy {
  /** The highest placement that is noted beside it. */
  placementNumber: number;
  written: number;
  /** For how long the service has run with these data, in milliseconds: its clients write all the time. */
  servedMs: number;
}

/** The timer starts a backup every second. */
const PAUSE_MS_MAX = 3_000;

export function createCopies({
  clock,
  judge,
  trace,
  off,
  full,
}: Pick<World, "clock" | "judge" | "trace" | "off" | "full">): Copies {
  const disks = new Map<string, Copy>();
  const snapshots = createSnapshots(off, full);

  /** The boot of each machine in which the service is up. */
  const runs = new Map<string, string>();
  let written = 0;

  /** What the service has to find wherever it starts. */
  let needed = 0;

  /** The last placement that the members have agreed on. */
  let agreed = 0;

  /** The `servedMs` of the data with which the service ran last, and when that was counted. */
  let served = { ms: 0, atMs: 0 };

  const serve = (machine: string): void => {
    const copy = disks.get(machine);
    if (!copy || !runs.has(machine)) return;

    copy.servedMs += clock.now() - served.atMs;
    served = { ms: copy.servedMs, atMs: clock.now() };
  };

  /** What the next start may lack by MaxDataLoss=. */
  let allowedLossMs = Infinity;
  let statedLossMs = Infinity;
  let isLossAccepted = false;

  /** The `servedMs` of the last placement that the members have agreed on. The manual promises nothing for a later one. */
  let agreedMachine = "";
  const agreedMs = (): number => Math.min(served.ms, disks.get(agreedMachine)?.servedMs ?? served.ms);

  let succeeding = { fromMs: 0, untilMs: 0 };

  const write = (copy: Copy) => {
    copy.written = ++written;
    needed = written;
  };

  return {
    restore: (machine, source) => {
      const newest = Number(/FLOTILLA_NEWEST=(\d+)/.exec(source)?.[1] ?? 0);
      const copy = disks.get(machine);
      if (copy && copy.placementNumber >= newest) return true;

      // A placement can end before the service has written anything. Its copy then equals the older ones.
      const isDuplicate = [...disks.values()].some(
        (one) => one.placementNumber >= newest && one.written === written,
      );

      if (copy && copy.written === written && !isDuplicate) {
        judge.object(`lost_acks: ${machine} puts the newest data aside`);
      }

      disks.delete(machine);
      const snapshot = full.has(machine) ? undefined : snapshots.latest(machine, source);
      trace(`${machine}: data of stay ${newest} are ${snapshot ? "restored" : "missing"}`);

      if (snapshot) {
        disks.set(machine, {
          placementNumber: newest,
          written: snapshot.written,
          servedMs: snapshot.servedMs,
        });
      }

      return snapshot !== undefined || newest === 0;
    },
    weight: snapshots.weight,
    save: (machine, source) => {
      serve(machine);
      allowedLossMs = 1_000 * Number(/MaxDataLoss=(\d+)s/.exec(source)?.[1] ?? Infinity);

      const [isSaved, nowMs] = [snapshots.save(machine, source, disks.get(machine)), clock.now()];
      const continues = isSaved && nowMs - succeeding.untilMs < PAUSE_MS_MAX;
      succeeding = { fromMs: continues ? succeeding.fromMs : nowMs, untilMs: nowMs };
      return isSaved;
    },
    succeedingMs: () =>
      clock.now() - succeeding.untilMs < PAUSE_MS_MAX ? succeeding.untilMs - succeeding.fromMs : 0,
    list: () =>
      JSON.stringify(
        snapshots.all.map(({ placementNumber, written }) => ({
          short_id: String(written),
          time: new Date(written).toISOString(),
          tags: [`stay-${placementNumber}`],
        })),
      ),
    mark: (machine, { placementNumber, newest = 0 }) => {
      const copy = disks.get(machine);
      if (!copy) return "unmarked";
      if (copy.placementNumber < newest) return "stale";

      copy.placementNumber = Math.max(copy.placementNumber, placementNumber);
      return "kept";
    },
    began: (machine, bootId) => {
      const copy = disks.get(machine) ?? { placementNumber: 0, written: 0, servedMs: 0 };
      if (copy.written < needed) {
        judge.object(`lost_acks: ${keeping.unit} starts on ${machine} with old data`);
      }

      const lostMs = agreedMs() - copy.servedMs;
      const loss = `${keeping.unit} starts on ${machine} without the writes of ${lostMs.toFixed()} ms`;
      if (lostMs > 0) trace(`${loss}; stated: ${statedLossMs} ms`);
      if (lostMs > allowedLossMs && !isLossAccepted) judge.object(`lost_acks: ${loss}`);
      else if (lostMs > statedLossMs)
        judge.object(`false_reports: ${loss}, but ${statedLossMs} ms are stated`);

      served = { ms: copy.servedMs, atMs: clock.now() };
      disks.set(machine, copy);
      write(copy);
      runs.set(machine, bootId);
    },
    ended: (machine, bootId) => {
      const copy = disks.get(machine);
      if (copy && runs.get(machine) === bootId) write(copy);
      serve(machine);
      runs.delete(machine);
    },
    applied: (command, { newestData }) => {
      // The core alone has no datasets.
      const dataset = newestData?.get(keeping.unit);
      statedLossMs = dataset?.departure ? unsavedMs(dataset, dataset.departure) : Infinity;
      isLossAccepted = (dataset?.acceptedIn ?? -1) >= (dataset?.stay ?? 0);
      agreedMachine = dataset?.machine ?? "";

      snapshots.applied(command);
      if (command.kind === "newest-data") agreed = command.stay;
      if (command.kind !== "release" && command.kind !== "lose" && command.kind !== "confirm-dead") return;
      if (command.kind !== "confirm-dead" && command.proof.kind === "stopped") return;

      const units = [command.held].flat().flatMap((held) => held.units.map(({ unit }) => unit));
      if (units.includes(keeping.unit) || units.includes(keeping.saver)) {
        // Nobody may have seen the first moments of the lost placement: then a copy of the one before counts.
        needed = Math.min(
          ...[
            needed,
            ...[...disks.values()]
              .filter(({ placementNumber }) => placementNumber === agreed)
              .map((one) => one.written),
          ],
          snapshots.saved(),
        );
      }
    },
  };
}
