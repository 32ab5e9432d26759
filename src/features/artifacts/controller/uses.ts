// An artifact may be deleted from the machines only when nothing needs it. This file tracks what does: the units in the
// state, and clients that have uploaded an artifact and are about to submit its unit.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Clock } from "../../../util/clock.ts";
import { type ArtifactUse, usesOfRollout, usesOfUnit } from "../decisions/delivery.ts";
import { filesOf } from "../options.ts";

/** How long an artifact is kept for a client that is about to submit its unit. That client may have asked an earlier leader. */
export const RESERVED_MS = 15 * 60_000;

export type ArtifactUses = ReturnType<typeof createArtifactUses>;

/** Tracks which artifacts the cluster needs. */
export function createArtifactUses({ view, clock }: LeaderContext) {
  const byUnit = new Map<string, readonly ArtifactUse[]>();
  const examined = new WeakSet<UnitRecord>();
  const reserved = new Map<string, { readonly uses: readonly ArtifactUse[]; readonly untilMs: number }>();

  /** The artifacts that this leader has tracked. Others are kept at first. */
  const known = new Set<string>();
  const electedMs = clock.now();
  const idle = createPausingClock(clock);

  const stored = (): ArtifactUse[] => [
    ...[...byUnit.values()].flat(),
    ...[...view.state.rollouts.values()].flatMap(usesOfRollout),
  ];

  const all = (): ArtifactUse[] => {
    for (const [hash, { untilMs }] of reserved) if (untilMs <= idle.now()) reserved.delete(hash);
    return [...stored(), ...[...reserved.values()].flatMap(({ uses }) => uses)];
  };

  return {
    all,
    /** Returns whether the needs may have changed. */
    update: (name: string): boolean => {
      const record = view.state.units.get(name);
      if (record && examined.has(record)) return view.state.rollouts.has(name);

      if (record) examined.add(record);
      const uses = usesOfUnit(view, name);
      if (uses.length === 0) return byUnit.delete(name);

      byUnit.set(name, uses);
      for (const hash of uses.flatMap(({ artifact }) => filesOf(artifact))) {
        known.add(hash);
        reserved.delete(hash);
      }

      return true;
    },
    isEmpty: (): boolean => byUnit.size === 0,
    /** Whether a stored definition has the artifact. */
    isInUse: (hash: string): boolean => stored().some(({ artifact }) => artifact.hash === hash),
    reserve: (hash: string, uses: readonly ArtifactUse[] = reserved.get(hash)?.uses ?? []): void => {
      known.add(hash);
      reserved.set(hash, { uses, untilMs: idle.now() + RESERVED_MS });
    },
    /** Runs a transfer. No reservation ages meanwhile, because the same client may need its earlier artifacts afterwards. */
    keepReserved: idle.during,
    release: (hash: string): void => void reserved.delete(hash),
    unusedAmong: (hashes: readonly string[]): string[] => {
      const used = new Set(all().flatMap(({ artifact }) => filesOf(artifact)));
      const isSettled = clock.now() - electedMs >= RESERVED_MS;
      return hashes.filter(
        (hash) => (known.has(hash) || isSettled) && !used.has(hash) && !reserved.has(hash),
      );
    },
  };
}

/** A clock that stands still while any work given to `during` is in progress. */
function createPausingClock(clock: Clock) {
  let [running, sinceMs, pausedMs] = [0, 0, 0];
  return {
    now: (): number => (running > 0 ? sinceMs : clock.now()) - pausedMs,
    during: async <T>(work: () => Promise<T>): Promise<T> => {
      if (running++ === 0) sinceMs = clock.now();
      try {
        return await work();
      } finally {
        if (--running === 0) pausedMs += clock.now() - sinceMs;
      }
    },
  };
}
