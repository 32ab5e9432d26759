// The cluster does not see a rename, only a unit whose file is gone and a new one. If the new service does not get the
// data of the former, it starts empty. This file finds such pairs, so that review.ts and prune-guards.ts can refuse them.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { claimedName } from "../state.ts";
import type { Change } from "./plan.ts";
import { inherits } from "./succession.ts";

/** A service that takes the place of a unit whose file is gone, but does not get its data. */
export interface MissedRename {
  readonly former: string;
  readonly successor: Change;
  /** The directory that it does not even use, so that pruning would not help. */
  readonly directory?: string;
  /** The directory that both would use at once. Without `Data=`, nothing else keeps them apart. */
  readonly shared?: string;
}

interface Mode {
  readonly isPruning: boolean;
  /** Whether the units that are gone came from this directory. Otherwise they may be those of another. */
  readonly isOwned: boolean;
}

/** `all` has every unit of the directory. Data pass only to a unit that is added while their holder is removed. */
export function findMissedRenames(
  all: readonly Change[],
  gone: readonly UnitView[],
  { isPruning, isOwned }: Mode,
): MissedRename[] {
  const stateful = all.filter(({ local: { unit } }) => !unit.isTemplate && directoriesOf(unit).length > 0);
  if (stateful.length === 0) return [];

  // Another instance of a template is no rename.
  const families = new Set(all.map(({ name }) => claimedName(name)));
  const former = gone
    .filter(({ name, isTemplate }) => !isTemplate && !families.has(claimedName(name)))
    .map(parseKnown)
    .filter(hasLastingState);

  const added = stateful.filter(({ known }) => !known);
  const likenessOf = likenessAmong([...former, ...added.map(({ local }) => local.unit)], isOwned);
  const byLikeness = indexBy(added, (unit) => [likenessOf(unit)]);
  const byDirectory = indexBy(stateful, directoriesOf);

  return former.flatMap((old): MissedRename | [] => {
    const directories = directoriesOf(old);
    const sharing = directories.flatMap((path) => byDirectory.get(path) ?? []);
    const heirs = sharing.filter(({ local }) =>
      local.unit.flotilla.data?.directories.some((path) => old.flotilla.data?.directories.includes(path)),
    );

    if (heirs.length > 0) {
      if (isPruning && heirs.some((change) => inherits(change, old))) return [];

      // A unit of another directory must not cause a warning in every run.
      const existing = isOwned ? heirs.find((change) => !inherits(change, old)) : undefined;
      const successor = heirs.find(({ known }) => !known) ?? existing;
      return successor ? { former: old.name, successor } : [];
    }

    // A project has rules of its own.
    if (old.compose) return [];

    const likeness = likenessOf(old);
    const successor =
      sharing.find(({ known, local }) => !known && likenessOf(local.unit) === likeness) ??
      byLikeness.get(likeness)?.[0];
    if (!successor) return [];

    const directory = directories.find((path) => !byDirectory.has(path));
    if (directory !== undefined) return { former: old.name, successor, directory };

    const shared = directoriesOf(successor.local.unit).find((path) => directories.includes(path));
    return shared === undefined || isPruning ? [] : { former: old.name, successor, shared };
  });
}

/** A container's own files do not outlast a restart either. */
const directoriesOf = ({ ownState }: Unit): string[] =>
  ownState.filter(({ kind }) => kind !== "container").map(({ text }) => text);

const hasLastingState = (unit: Unit): boolean =>
  directoriesOf(unit).length > 0 &&
  (unit.flotilla.data !== undefined || unit.flotilla.maxDataLossMs !== Number.POSITIVE_INFINITY);

function indexBy(changes: readonly Change[], keysOf: (unit: Unit) => string[]): Map<string, Change[]> {
  const index = new Map<string, Change[]>();
  for (const change of changes) {
    for (const key of keysOf(change.local.unit)) {
      if (!index.get(key)?.push(change)) index.set(key, [change]);
    }
  }

  return index;
}

/**
 * Returns a function with the same result for a service before and after a rename: its program, or for units that may be from
 * another directory, its whole text. A name may also occur by chance, as `redis` does in `redis-server`, so the words of all
 * names are erased from every text. A number is erased only as a suffix, because it may be a port.
 */
function likenessAmong(units: readonly Unit[], isOwned: boolean): (unit: Unit) => string {
  const word = /[a-z][a-z\d]*/gi;
  const words = new Set(units.flatMap(({ name }) => parseUnitName(name).prefix.match(word) ?? []));

  return ({ text }) => {
    const program = isOwned ? /^[ \t]*ExecStart\s*=\s*(?:\S*\/)?(\S+)/m.exec(text)?.[1] : undefined;
    return (program ?? text)
      .replace(word, (one) => (words.has(one) ? "%n" : one))
      .replace(/%n([-_.](%n|\d+))*/g, "%n");
  };
}
