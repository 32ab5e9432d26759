// Handles containers of one project that mount the same files.
//
// In Compose, all mounts of a path show the same files. Here a writable path is in the dataset, whereas a read-only one is a copy
// from the release. Where the two overlap, the reader must mount the dataset too.

import { posix } from "node:path";
import type { Layout } from "./layout.ts";
import type { Project } from "./load.ts";
import { isFile, isWithin, type Mount, targetsOf } from "./mounts.ts";
import type { DataMount, StorageContext } from "./storage.ts";

/** The mounts through which containers write to relative paths. The longest source comes first. */
export const writersAmong = (mounts: Layout["mounts"]): Mount[] =>
  [...mounts.values()]
    .flat()
    .filter((one) => one.kind === "project" && !one.isReadOnly && (!isFile(one) || one.location))
    .sort((a, b) => b.source.length - a.source.length);

/** The innermost of `writers` that contains a source. A link to a file outside does not count. */
export function writerOf(
  writers: readonly Mount[],
  { source, entry }: Pick<Mount, "source" | "entry">,
): Mount | undefined {
  const real = entry?.kind === "file" ? entry.realPath : undefined;
  return writers.find(
    (one) => isWithin(source, one.source) && (!real || isWithin(real, one.entry?.realPath ?? real)),
  );
}

const pathBelow = (outer: Mount, inner: Mount): string =>
  outer.source === "." ? inner.source : inner.source.slice(outer.source.length + 1);

export const isBehindLink = (mount: Mount, writer: Mount): boolean =>
  mount.entry?.realPath !== undefined &&
  mount.entry.realPath !== posix.join(writer.entry?.realPath ?? "", pathBelow(writer, mount));

/** Sets `writer` in the mounts of a container, and adds mounts for the writable parts of its read-only directories. */
export function shareMounts(
  { service, writers, isReplicated }: StorageContext,
  mounts: readonly Mount[],
): Mount[] {
  const targets = targetsOf(service, mounts);

  return mounts.flatMap((mount) => {
    if (mount.kind !== "project" || !mount.isReadOnly) return mount;

    const writer = writerOf(writers, mount);
    const parts = writer ? [] : writableParts(mount, writers, targets);
    if (!isReplicated) return [{ ...mount, writer }, ...parts];

    for (const { source } of writer && isFile(mount) && !mount.location ? [mount] : parts) {
      mount.value.warn(
        `does not show what containers write to ./${source}; replicas get the release's copy, so run the service once`,
      );
    }

    return mount;
  });
}

function writableParts(directory: Mount, writers: readonly Mount[], targets: readonly string[]): Mount[] {
  const covered = targets.filter((one) => one !== directory.target && isWithin(one, directory.target));
  return writers.toReversed().flatMap((writer) => {
    const { source, entry, location } = writer;
    const target = posix.join(directory.target, pathBelow(directory, writer));
    const isInside = isWithin(source, directory.source) && isWithin(target, directory.target);
    if (!isInside || covered.some((one) => isWithin(target, one))) return [];

    covered.push(target);
    return { ...directory, source, target, entry, location, writer };
  });
}

/** Configuration is often mounted without `:ro` by habit. It stays writable, because it may as well be a database. */
export function warnOfNeedlessDataset(
  { root }: Project,
  writers: readonly Mount[],
  data: readonly DataMount[],
): void {
  const isWanted = ["paths", "standby", "backup"].some((key) => root.get("x-flotilla").get(key).isSet);
  const hasOtherData =
    data.some(({ source }) => !source?.startsWith("./")) ||
    writers.some(({ entry }) => !entry || (entry.kind === "file" ? entry.bytes === 0 : entry.isEmpty));
  if (isWanted || hasOtherData) return;

  const sources = [...new Set(writers.map(({ source }) => `./${source}`))].sort().join(", ");
  writers[0]?.value.warn(
    `makes the project stateful, only for ${sources}: it stops without a quorum, fails over later, needs restic or a pool, and rolls an unhealthy release back later; add :ro, or confirm with x-flotilla: { standby: true }`,
    "needless-dataset",
  );
}
