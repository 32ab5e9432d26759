import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { type ArtifactUse, usesOfRollout, usesOfUnit } from "../decisions/delivery.ts";

/** How long an artifact is kept for a client that is about to submit its unit. That client may have asked an earlier leader. */
export const RESERVED_MS = 15 * 60_000;

export type ArtifactUses = ReturnType<typeof createArtifactUses>;

/** Tracks which artifacts the cluster needs. */
export function createArtifactUses({ view, clock }: LeaderContext) {
  const byUnit = new Map<string, readonly ArtifactUse[]>();
  const examined = new WeakSet<UnitRecord>();
  const reserved = new Map<string, { readonly uses: readonly ArtifactUse[]; readonly untilMs: number }>();
  /** The artifacts whose fate this leader knows. Others are kept at first. */
  const known = new Set<string>();
  const electedMs = clock.now();

  const stored = (): ArtifactUse[] => [
    ...[...byUnit.values()].flat(),
    ...[...view.state.rollouts.values()].flatMap(usesOfRollout),
  ];
  const all = (): ArtifactUse[] => {
    for (const [hash, { untilMs }] of reserved) if (untilMs <= clock.now()) reserved.delete(hash);
    return [...stored(), ...[...reserved.values()].flatMap(({ uses }) => uses)];
  };
  return {
    all,
    /** Returns whether the needs may have changed. */
    update: (name: string): boolean => {
      const record = view.state.units.get(name);
      if (!record) return byUnit.delete(name);
      if (examined.has(record)) return view.state.rollouts.has(name);
      examined.add(record);
      const uses = usesOfUnit(view, name);
      if (uses.length === 0) return byUnit.delete(name);
      byUnit.set(name, uses);
      for (const { artifact } of uses) {
        known.add(artifact.hash);
        reserved.delete(artifact.hash);
      }
      return true;
    },
    isEmpty: (): boolean => byUnit.size === 0,
    /** Whether a stored definition has the artifact. */
    isInUse: (hash: string): boolean => stored().some(({ artifact }) => artifact.hash === hash),
    reserve: (hash: string, uses: readonly ArtifactUse[] = reserved.get(hash)?.uses ?? []): void => {
      known.add(hash);
      reserved.set(hash, { uses, untilMs: clock.now() + RESERVED_MS });
    },
    release: (hash: string): void => void reserved.delete(hash),
    isUnused: (hash: string): boolean =>
      (known.has(hash) || clock.now() - electedMs >= RESERVED_MS) &&
      !all().some(({ artifact }) => artifact.hash === hash) &&
      !reserved.has(hash),
  };
}
