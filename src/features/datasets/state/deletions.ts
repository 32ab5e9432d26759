// A pool that is short of space deletes snapshots early. These commands record that a restore point, or the older part
// of a history, is gone.

import { type ApplyContext, decision, done } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import { hooksOf } from "../../../core/feature.ts";
import { type PinnedSnapshot, pinsOf } from "./pins.ts";

declare module "../../../core/cluster/hooks.ts" {
  interface StateHooks {
    /** A machine has lost a pinned snapshot. `remaining` is null if that was its last copy. */
    pinDeleted?(ctx: ApplyContext, unit: string, id: string, remaining: PinnedSnapshot | null): void;
  }
}

export const deletionCommands = {
  "pin-deleted": decision(notePinDeleted),
  "history-shortened": decision(noteShortened),
};

interface Deletion {
  readonly unit: string;
  readonly machine: string;
}

function notePinDeleted(
  ctx: ApplyContext,
  { unit, machine, id }: Deletion & { readonly id: string },
): Answer {
  const pins = pinsOf(ctx.state, unit);
  const pin = pins.find((one) => one.id === id && one.machines.includes(machine));
  if (!pin) return done();

  const machines = pin.machines.filter((one) => one !== machine);
  const remaining = machines.length > 0 ? { ...pin, machines } : null;
  ctx.state.pinnedSnapshots.set(
    unit,
    pins.flatMap((one) => (one.id === id ? (remaining ?? []) : one)),
  );

  for (const hooks of hooksOf("state")) hooks.pinDeleted?.(ctx, unit, id, remaining);
  ctx.changes.units.add(unit).add(pin.by);
  if (!remaining) ctx.tell({ kind: "restore-point-deleted", unit, machine, snapshot: id, time: pin.time });
  return done();
}

function noteShortened(ctx: ApplyContext, { unit, machine }: Deletion): Answer {
  const dataset = ctx.state.newestData.get(unit);
  if (!dataset) return done();

  ctx.state.newestData.set(unit, { ...dataset, shortenedAt: ctx.at });
  ctx.tell({ kind: "history-shortened", unit, machine });
  return done();
}
