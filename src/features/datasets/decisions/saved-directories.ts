// A service may have several Data= lines, and their directories may be nested. This file decides which of them form the
// dataset. A stored unit may rely on only its last line counting, so that a drop-in replaces the directory.

import type { Catalog } from "../../../core/schedule/catalog.ts";
import { parseWithDropIns, positionIn } from "../../../core/unit/file.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import type { DataOptions } from "../options/data.ts";
import type { DatasetPaths } from "../state/dataset.ts";
import { derivedLayoutOf } from "./spec.ts";

/** The directories that the service sees. */
export const directoriesOf = ({ directory, mounts }: DatasetPaths): readonly string[] =>
  mounts ?? [directory];

const isInside = (inner: string, outer: string): boolean => inner !== outer && isBelow(inner, outer);

/**
 * Of nested directories, the outer one is saved. An existing dataset cannot grow outwards, however, because its snapshots and its
 * marker belong to the inner path. It also does not take in a directory that a drop-in has replaced.
 */
export function savedDirectories(
  catalog: Catalog,
  unit: Unit,
  former: DatasetPaths | undefined,
): readonly string[] {
  const { data } = unit.flotilla;
  if (!data) return [];

  const fixed = (former ? directoriesOf(former) : fixedByKind(data)).filter((one) =>
    data.directories.includes(one),
  );

  const stored = (former && catalog.get(unit.name)?.flotilla.data?.directories) ?? [];

  const isReplaced = (directory: string): boolean =>
    stored.includes(directory) &&
    fixed.length > 0 &&
    fixed.every((one) => fileOf(unit, one) !== fileOf(unit, directory));

  const wanted = data.directories.filter(
    (directory) =>
      fixed.includes(directory) || !(fixed.some((one) => isInside(one, directory)) || isReplaced(directory)),
  );
  return wanted.filter((directory) => !wanted.some((outer) => isInside(directory, outer)));
}

/** A database's kind and the hooks apply to the first directory. If the last line narrows that, they would not work in the outer one. */
function fixedByKind({ directory, directories, kind, hooks }: DataOptions): readonly string[] {
  const isPlain = kind === "files" && Object.keys(hooks).length === 0;
  return isPlain ? [] : directories.slice(-1).filter((last) => isInside(last, directory));
}

/** The last drop-in that declares the directory; undefined for the unit file. */
function fileOf({ name, text, attachments, ownState }: Unit, directory: string): string | undefined {
  const declared = ownState.findLast(
    (one) => one.kind === "data" && [one.text, one.privatePath].includes(directory),
  );
  return declared && positionIn(parseWithDropIns(name, text, name, attachments), declared.line).dropIn;
}

export const withoutPrivate = (directory: string): string =>
  directory.replace(/^(\/var\/\w+)\/private\//, "$1/");

/** What to do about a directory of Data= that the service's derived units do not save. */
export function remedyForUnsaved(catalog: Catalog, name: string, directory: string): string {
  const unit = catalog.get(name);
  const saved = unit
    ? savedDirectories(catalog, unit, derivedLayoutOf(catalog, name)).map(withoutPrivate)
    : [];

  const path = withoutPrivate(directory);
  if (saved.some((one) => isBelow(path, one))) {
    return "the backup units are from a release that saved only the last Data= line: run flotillactl backup upgrade";
  }

  const inner = saved.find((one) => isBelow(one, path));
  const otherwise = inner
    ? `to save all of ${path}, declare only that`
    : "to save both, declare them in the same file";
  return `Data=${inner ?? saved[0]} replaces this directory; if that is intended, put an empty Data= line before it; ${otherwise}`;
}
