import type { MachineRecord } from "../../../core/cluster/state.ts";
import { unmatchedMetadata } from "../../../core/schedule/constraint.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseContents } from "../../../core/schedule/view.ts";
import { wholeText } from "../../../core/unit/attachment.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { revisionsOf } from "../../rollouts/state/revisions.ts";
import type { Rollout } from "../../rollouts/state/rollouts.ts";
import type { Contents } from "../../rollouts/state/trial.ts";
import { type Artifact, artifactOf, mentionsArtifact } from "../options/artifact.ts";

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
