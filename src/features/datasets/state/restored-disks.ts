// A machine goes back in time when its disk is restored from a provider's backup. These commands record what that has
// done to a dataset: older data on the service's machine, or an older replica on its standby.

import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import { departureOf, type LostWrites, recordedLossMs, updateDataset } from "./dataset.ts";

export const restoredDiskCommands = {
  "data-outdated": decision(noteOlderData),
  "copy-outdated": decision(noteOlderReplica),
  "renumber-placement": decision(renumberPlacement),
};

/**
 * The data have a higher marker than their placement, from an earlier cluster or because the members have gone back in time. That
 * marker, and those of outdated directories on other machines, would pass for the newest after a move.
 */
function renumberPlacement(
  { state, changes }: ApplyContext,
  { unit, stay, marker }: { unit: string; stay: number; marker: number },
): Answer {
  const placement = state.placements.get(unit);
  if (!placement || placementNumberOf(placement) !== stay) {
    return refused("stale-decision", `the placement of ${unit} has changed`);
  }

  state.generation = Math.max(state.generation, marker) + 1;
  state.placements.set(unit, { ...placement, stay: state.generation });
  const history = state.stays.get(unit) ?? [];
  const present = history.at(-1);
  if (present) state.stays.set(unit, history.with(-1, { ...present, generation: state.generation }));

  changes.units.add(unit);
  return done();
}

/** Instead of the data of placement `expected`, the machine has older ones, which were last used in `stay`. */
interface OlderData extends Pick<LostWrites, "machine" | "stay" | "directory" | "path"> {
  readonly unit: string;
  readonly expected: number;
}

/** The older data are tracked as lost writes are, and are never deleted automatically. */
function noteOlderData(ctx: ApplyContext, command: OlderData): Answer {
  const { unit, expected, machine, stay, directory, path } = command;
  return updateDataset(ctx, unit, (dataset) => {
    const { lostWrites = [], superseded } = dataset;
    const departure = dataset.stay === expected ? departureOf(ctx.state, unit, dataset) : undefined;
    const known = lostWrites.find((one) => one.stay === expected && !one.isOlder);

    // A disk can go back to the same data again, and then loses those of another placement.
    const isAwaited = known !== undefined || superseded?.some((one) => one.stay === expected);
    const earlier = lostWrites.find((one) => one.isOlder && one.stay === stay);
    if (earlier && !isAwaited && earlier.at >= (departure?.at ?? 0)) return {};

    const ms = departure ? recordedLossMs(ctx.state, dataset, departure) : 0;
    const { at, missingMs } = known ?? { at: ctx.at, missingMs: Number.isFinite(ms) ? ms : null };
    const older = { machine, stay, directory, path, at, missingMs, snapshot: null, isOlder: true } as const;
    ctx.tell({ kind: "data-outdated", unit, machine, path });

    return {
      lostWrites: [...lostWrites.filter((one) => one.stay !== expected && one.stay !== stay), older],
      superseded: superseded?.filter((one) => one.stay !== expected),
    };
  });
}

/** The replica on the standby with this number has only the writes until `endsAt`. */
function noteOlderReplica(
  ctx: ApplyContext,
  { unit, number, endsAt }: { unit: string; number: number; endsAt: number },
): Answer {
  const { newestData, backups } = ctx.state;
  const { copy, fallback, departure } = newestData.get(unit) ?? {};
  const standby = [copy, fallback?.copy].find((one) => one?.number === number);
  if (!standby) return refused("stale-decision", `the standby of ${unit} has changed`);

  ctx.tell({ kind: "copy-outdated", unit, machine: standby.machine, endsAt });
  if (fallback?.copy.number === number) {
    updateDataset(ctx, unit, () => ({ fallback: { ...fallback, savedAt: endsAt } }));
  }

  if (standby !== copy) return done();

  const backup = backups.get(unit);
  if (backup) backups.set(unit, { ...backup, at: endsAt });
  if (departure) {
    const { isSaved: _, ...kept } = departure;
    updateDataset(ctx, unit, () => ({ departure: { ...kept, savedAt: endsAt } }));
  }

  // Runs before `since` no longer count, and neither does the snapshot with which the placement began.
  return updateDataset(ctx, unit, () => ({
    copy: { ...copy, since: ctx.at, endsAt },
    restoredAt: undefined,
  }));
}
