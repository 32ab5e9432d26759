import { revisionsOf } from "../cluster/revisions.ts";
import type { Rollout } from "../cluster/rollouts.ts";
import type { MachineRecord } from "../cluster/state.ts";
import type { Contents } from "../cluster/trial.ts";
import { type Artifact, artifactOf, mentionsArtifact } from "../unit/artifact.ts";
import { wholeText } from "../unit/attachment.ts";
import type { Unit } from "../unit/unit.ts";
import { unmatchedMetadata } from "./constraint.ts";
import { parseContents } from "./definitions.ts";
import type { View } from "./view.ts";

/** An artifact, and a definition that uses it. */
export interface ArtifactUse {
  readonly artifact: Artifact;
  readonly unit: Unit;
}

/** Artifacts are large, so they are kept for fewer earlier revisions than definitions are. */
const EARLIER_REVISIONS = 2;

export function useOf(unit: Unit | undefined): ArtifactUse[] {
  const artifact = artifactOf(unit);
  return artifact && unit ? [{ artifact, unit }] : [];
}

const useIn = (name: string, contents: Contents | undefined): ArtifactUse[] =>
  contents && mentionsArtifact(wholeText(contents.text, contents.files))
    ? useOf(parseContents(name, contents))
    : [];

/** The artifacts of a unit's present definition, and of those to which it can be rolled back. */
export function usesOfUnit({ state, catalog }: View, name: string): ArtifactUse[] {
  const record = state.units.get(name);
  if (!record) return [];
  const earlier = revisionsOf(state, record)
    .filter(({ isPresent, notKept }) => !isPresent && notKept === undefined)
    .slice(-EARLIER_REVISIONS)
    .map(({ contents }) => contents);
  return [
    ...useOf(catalog.get(name)),
    ...[record.trial?.former, ...earlier].flatMap((one) => useIn(name, one)),
  ];
}

export const usesOfRollout = ({ changes, contents }: Rollout): ArtifactUse[] =>
  contents.length === 0
    ? []
    : Object.entries(changes).flatMap(([name, { from = -1, to }]) =>
        [contents[from], contents[to]].flatMap((one) => useIn(name, one)),
      );

/** Whether the unit could ever run on the machine. Load and conflicts do not count, because they change. */
export function isEligible({ catalog, state }: View, unit: Unit, machine: MachineRecord): boolean {
  const others = catalog.group(unit.name).flatMap((name) => (name !== unit.name && catalog.get(name)) || []);
  const admits = ({ fleet }: Unit): boolean =>
    (fleet.machineId ?? machine.id) === machine.id && !unmatchedMetadata(fleet.metadata, machine.metadata);
  return state.placements.get(unit.name)?.machine === machine.id || [unit, ...others].every(admits);
}
