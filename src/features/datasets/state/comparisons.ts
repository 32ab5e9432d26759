import { type ApplyContext, decision, done } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import { type Changes, updateLostWrites } from "./dataset.ts";

export const comparisonCommands = {
  "lost-writes-snapshot": decision(noteSnapshot, { format: 14 }),
  "lost-writes-compared": decision(noteCompared, { format: 14 }),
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

function noteCompared(
  ctx: ApplyContext,
  { unit, stay, outcome }: OfLoss & { outcome: Changes | { readonly problem: string } },
): Answer {
  const { newestData, stays } = ctx.state;
  const lost = newestData.get(unit)?.lostWrites?.find((one) => one.stay === stay);
  if (!lost || lost.changes) return done();
  if ("problem" in outcome) return updateLostWrites(ctx, unit, stay, () => ({ ...lost, ...outcome }));
  ctx.tell({ kind: "writes-compared", unit, machine: lost.machine, lostAt: lost.at, ...outcome });
  if (outcome.files > 0)
    return updateLostWrites(ctx, unit, stay, ({ problem: _, ...rest }) => ({ ...rest, changes: outcome }));
  const history = stays.get(unit) ?? [];
  const restored = history.findLast(({ since }) => since <= lost.at);
  if (restored) stays.set(unit, history.with(history.indexOf(restored), { ...restored, missingMs: 0 }));
  return updateLostWrites(ctx, unit, stay, () => undefined);
}
