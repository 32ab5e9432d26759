// After a failover, the data on the former machine are compared with the snapshot that the service continued from.
// These commands record that snapshot and the result, which tells whether any writes were lost.

import { type ApplyContext, decision, done } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import { type Changes, type LostWrites, updateLostWrites } from "./dataset.ts";

export const comparisonCommands = {
  "lost-writes-snapshot": decision(noteSnapshot),
  "lost-writes-compared": decision(noteCompared),
};

interface OfLoss {
  readonly unit: string;
  readonly stay: number;
}

function noteSnapshot(
  ctx: ApplyContext,
  { unit, stay, snapshot }: OfLoss & { snapshot: string | null },
): Answer {
  return updateLostWrites(ctx, unit, stay, (lost) => ({ ...lost, snapshot }));
}

/** Whether the last backup found the data unchanged. The time of a write is rounded down to a second. */
const wasIdle = ({ evidence }: LostWrites, { lastWriteAt }: Changes): boolean =>
  lastWriteAt + 1_000 <= (evidence?.previousBackupAt ?? 0);

function noteCompared(
  ctx: ApplyContext,
  { unit, stay, outcome }: OfLoss & { outcome: Changes | { readonly problem: string } },
): Answer {
  const { newestData, stays } = ctx.state;
  const lost = newestData.get(unit)?.lostWrites?.find((one) => one.stay === stay);
  if (!lost || lost.changes) return done();
  if ("problem" in outcome) return updateLostWrites(ctx, unit, stay, () => ({ ...lost, ...outcome }));

  const period = outcome.isPartial && { missingMs: lost.missingMs };
  ctx.tell({ kind: "writes-compared", unit, machine: lost.machine, lostAt: lost.at, ...outcome, ...period });

  if (outcome.files > 0 || (outcome.isPartial && !wasIdle(lost, outcome))) {
    return updateLostWrites(ctx, unit, stay, ({ problem: _, ...rest }) => ({ ...rest, changes: outcome }));
  }

  const history = stays.get(unit) ?? [];
  const restored = history.findLast(({ since }) => since <= lost.at);
  if (restored && !outcome.isPartial) {
    stays.set(unit, history.with(history.indexOf(restored), { ...restored, missingMs: 0 }));
  }

  return updateLostWrites(ctx, unit, stay, () => undefined);
}
