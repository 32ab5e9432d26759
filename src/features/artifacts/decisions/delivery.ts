// An artifact must be on every machine to which its unit could fail over, and so must those of the revisions to which
// it could be rolled back. This file lists these needs, and chooses the next step that meets one on a machine, such as
// a copy from another machine.

import type { Definition, MachineRecord } from "../../../core/cluster/state.ts";
import { admits } from "../../../core/schedule/fleet-rules.ts";
import { firstAnswer } from "../../../core/schedule/hooks.ts";
import { definitionOn, parseDefinition, type View } from "../../../core/schedule/view.ts";
import { wholeText } from "../../../core/unit/attachment.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import type { Rollout } from "../../rollouts/state/rollouts.ts";
import { type Artifact, artifactOf, type Bundle, bundlesOf, filesOf, mayUseStore } from "../options.ts";
import type { StoredArtifact } from "../scripts/store.ts";

/** What the machines store, by machine and hash. A machine that is not reachable or not listed yet has no entry. */
type ArtifactsByMachine = ReadonlyMap<string, ReadonlyMap<string, StoredArtifact>>;

export interface ArtifactFacts {
  readonly view: View;
  readonly artifactsByMachine: ArtifactsByMachine;
  /** Members' machines keep every artifact, so that it outlives the machines that run it. */
  isMember(machine: MachineRecord): boolean;
}

export type ArtifactTask =
  | (ArtifactUse & {
      readonly do: "copy";
      readonly hash: string;
      readonly from: string;
      readonly size: number;
    })
  | (ArtifactUse & { readonly do: "install" });

/** A machine that has the complete file, if possible none of `avoided`. */
export function sourceOf(
  artifactsByMachine: ArtifactsByMachine,
  hash: string,
  avoided: readonly string[] = [],
): { readonly from: string; readonly size: number } | undefined {
  for (const [from, stored] of artifactsByMachine) {
    const size = stored.get(hash)?.size;
    if (size !== undefined && !avoided.includes(from)) return { from, size };
  }

  return avoided.length > 0 ? sourceOf(artifactsByMachine, hash) : undefined;
}

export const isInstalled = (
  stored: ReadonlyMap<string, StoredArtifact> | undefined,
  { hash, name }: Artifact | Bundle,
): boolean => stored?.get(hash)?.names.includes(name) ?? false;

/** Whether the machine is to run this definition now, as opposed to after a failover or a rollback. */
export const isUrgent = (view: View, { unit }: ArtifactUse, machine: string): boolean =>
  (unit.fleet.isGlobal || view.state.placements.get(unit.name)?.machine === machine) &&
  definitionOn(view, unit.name, machine)?.hash === unit.hash;

export const mustStore = (facts: ArtifactFacts, { unit }: ArtifactUse, machine: MachineRecord): boolean =>
  facts.isMember(machine) || isEligible(facts.view, unit, machine);

/** The next step that brings an artifact to a machine; undefined if there is none, or no source. */
export function decideDelivery(
  facts: ArtifactFacts,
  use: ArtifactUse,
  machine: MachineRecord,
  avoidedSources?: readonly string[],
): ArtifactTask | undefined {
  const { artifact, unit } = use;
  const stored = facts.artifactsByMachine.get(machine.id);

  // Even an installed bundle lacks its parts if its removal was postponed.
  const hash = filesOf(artifact).find((file) => stored?.get(file)?.size === undefined);
  if (hash === undefined) {
    return !isInstalled(stored, artifact) && isEligible(facts.view, unit, machine)
      ? { do: "install", ...use }
      : undefined;
  }

  const source = mustStore(facts, use, machine)
    ? sourceOf(facts.artifactsByMachine, hash, avoidedSources)
    : undefined;
  return source && { do: "copy", ...use, hash, ...source };
}

/** The files of an artifact that no reachable machine has. */
export const lackingFiles = (artifactsByMachine: ArtifactsByMachine, artifact: Artifact | Bundle): string[] =>
  [...new Set(filesOf(artifact))].filter((hash) => !sourceOf(artifactsByMachine, hash));

/** An artifact, and a definition that uses it. */
export interface ArtifactUse<Used extends Artifact | Bundle = Artifact | Bundle> {
  readonly artifact: Used;
  readonly unit: Unit;
}

/** Artifacts are large, so they are kept for fewer earlier revisions than definitions are. */
export const EARLIER_REVISIONS = 2;

export function useOf(unit: Unit | undefined): ArtifactUse[] {
  if (!unit) return [];
  return [artifactOf(unit) ?? [], bundlesOf(unit)].flat().map((artifact) => ({ artifact, unit }));
}

const useIn = (name: string, contents: Definition | undefined): ArtifactUse[] =>
  contents && mayUseStore(wholeText(contents.text, contents.files))
    ? useOf(parseDefinition(name, contents))
    : [];

/** The artifacts of a unit's present definition, and of those to which it can be rolled back. */
export function usesOfUnit({ state, catalog }: View, name: string): ArtifactUse[] {
  const record = state.units.get(name);

  // An apply may yet restore a unit that it has destroyed.
  if (!record) {
    return [...state.applies.values()].flatMap(({ kept }) =>
      useIn(
        name,
        kept?.find((one) => one.name === name),
      ),
    );
  }

  const earlier =
    firstAnswer((hooks) => hooks.rollbackTargets?.(state, record))?.slice(-EARLIER_REVISIONS) ?? [];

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
  return (
    state.placements.get(unit.name)?.machine === machine.id ||
    [unit, ...others].every(({ fleet }) => admits(machine, fleet))
  );
}
