import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Artifact } from "../options/artifact.ts";
import type { StoredArtifact } from "../scripts/store.ts";
import { type ArtifactUse, isEligible } from "./uses.ts";

/** What the machines store, by machine and hash. A machine that is not reachable or not listed yet has no entry. */
export type Holdings = ReadonlyMap<string, ReadonlyMap<string, StoredArtifact>>;

export interface ArtifactFacts {
  readonly view: View;
  readonly holdings: Holdings;
  /** Members' machines keep every artifact, so that it outlives the machines that run it. */
  isMember(machine: MachineRecord): boolean;
}

export type ArtifactTask =
  | { readonly do: "copy"; readonly artifact: Artifact; readonly from: string; readonly size: number }
  | { readonly do: "install"; readonly artifact: Artifact };

/** A machine that has the complete file. */
export function sourceOf(
  holdings: Holdings,
  hash: string,
): { readonly from: string; readonly size: number } | undefined {
  for (const [from, stored] of holdings) {
    const size = stored.get(hash)?.size;
    if (size !== undefined) return { from, size };
  }
  return undefined;
}

export const mustStore = (facts: ArtifactFacts, { unit }: ArtifactUse, machine: MachineRecord): boolean =>
  facts.isMember(machine) || isEligible(facts.view, unit, machine);

/** The next step that brings an artifact to a machine; undefined if there is none, or no source. */
export function decideDelivery(
  facts: ArtifactFacts,
  use: ArtifactUse,
  machine: MachineRecord,
): ArtifactTask | undefined {
  const { artifact, unit } = use;
  const stored = facts.holdings.get(machine.id)?.get(artifact.hash);
  if (stored?.names.includes(artifact.name)) return undefined;
  if (stored?.size !== undefined)
    return isEligible(facts.view, unit, machine) ? { do: "install", artifact } : undefined;
  const source = mustStore(facts, use, machine) ? sourceOf(facts.holdings, artifact.hash) : undefined;
  return source && { do: "copy", artifact, ...source };
}
