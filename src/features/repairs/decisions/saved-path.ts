// A user names a file by the path that the service sees, which may be inside a container. Snapshots store it relative
// to the dataset. This file translates the first into the second.

import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitFile } from "../../../core/unit/file.ts";
import { expandSpecifiers, parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { backupRolesOf, backupUnitsInGroup, snapshotSpecOf } from "../../datasets/decisions/spec.ts";
import { archivedBy } from "../../datasets/options/data.ts";

/** Where the copies of a dataset have a path of a service. */
export interface SavedPath {
  /** The service that owns the dataset. */
  readonly dataset: string;
  /** The data directory that contains the path, on a machine; empty for all of several directories. */
  readonly directory: string;
  /** The rest of the path: empty, or with a leading slash. */
  readonly rest: string;
  /** The dataset has each directory under its full path: see layout.sh. */
  readonly isMounted: boolean;
  /** The backup units that use restic. */
  readonly repositories: readonly string[];
}

interface Volume {
  readonly source: string;
  readonly target: string;
}

const isWithin = (path: string, parent: string): boolean => `${path}/`.startsWith(`${parent}/`);

/** The mounts in the `podman run` of a container, deepest first. Undefined for another service. */
function volumesOf({ name, text }: Unit): Volume[] | undefined {
  if (!text.includes("[X-Container]")) return undefined;

  const words = parseUnitFile(text, name)
    .entries.flatMap((entry) =>
      entry.kind === "assignment" && entry.key === "ExecStart" ? (splitWords(entry.value, "keep") ?? []) : [],
    )
    .map((word) =>
      (expandSpecifiers(word, parseUnitName(name)) ?? word).replace(/\\x([0-7][\da-f])/g, (_, hex) =>
        String.fromCharCode(Number.parseInt(hex, 16)),
      ),
    );

  const volumes = words.flatMap((word, index) => {
    const option = word.startsWith("-") ? word : `${words[index - 1]}=${word}`;
    const [, source, target] =
      /^(?:-v|--volume)=([^:]+):([^:]+)/.exec(option) ??
      /^--mount(?=.*[=,](?:source|src)=([^,]+))(?=.*[=,](?:target|destination|dst)=([^,]+))/.exec(option) ??
      [];

    return source && target ? { source: source.replace(/\/$/, ""), target: target.replace(/\/$/, "") } : [];
  });

  return volumes.sort((a, b) => b.target.length - a.target.length);
}

/** The paths on the machine that `path` of the unit may stand for. */
function machinePathsOf(volumes: readonly Volume[] | undefined, path: string): string[] {
  // systemd keeps the state of a dynamic user behind a link.
  if (!volumes) return [path, path.replace(/^\/var\/lib\//, "$&private/")];
  const volume = volumes.find(({ target }) => isWithin(path, target));
  return volume ? [volume.source + path.slice(volume.target.length)] : [];
}

/** `path` is absolute and normalized, and `/` stands for all data. @throws FlotillaError `dataset-not-found`, `path-not-saved` */
export function savedPathOf(view: View, name: string, path: string): SavedPath {
  const { catalog, state } = view;
  const unit = catalog.get(name);
  const volumes = unit && volumesOf(unit);
  const saved: string[] = [];

  for (const dataset of closureOf(name, catalog.requirements)) {
    const paths = state.newestData.get(dataset)?.paths;
    if (!paths) continue;

    const repositories = backupUnitsInGroup(catalog, dataset).filter(
      (by) =>
        (archivedBy(by) ?? catalog.get(by)?.flotilla.backup?.of) === dataset &&
        !snapshotSpecOf(catalog, backupRolesOf(view, by)).isBtrfs,
    );

    const found = { dataset, repositories, isMounted: paths.mounts !== undefined };
    const directories = paths.mounts ?? [paths.directory];
    for (const directory of directories) {
      if (path === "/") return { ...found, directory: directories.length > 1 ? "" : directory, rest: "" };

      const inside = machinePathsOf(volumes, path).find((one) => isWithin(one, directory));
      if (inside !== undefined) return { ...found, directory, rest: inside.slice(directory.length) };

      saved.push(
        ...(volumes?.filter(({ source }) => isWithin(source, directory)).map(({ target }) => target) ?? [
          directory,
        ]),
      );
    }
  }

  if (saved.length === 0) {
    throw new FlotillaError("dataset-not-found", `${name} has no saved data`, {
      hint: "run flotillactl data list to see the datasets",
    });
  }

  throw new FlotillaError("path-not-saved", `${path} is not part of the saved data of ${name}`, {
    hint: `specify a path in ${saved.join(" or ")}, or / for all data`,
  });
}
