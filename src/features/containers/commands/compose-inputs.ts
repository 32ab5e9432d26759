// After an upgrade, `apply` must tell whether the user has changed a project, or only the conversion has changed. This
// file computes the digest of everything that a conversion depends on. It observes a conversion instead of listing the
// inputs, so that one which is added later cannot be forgotten.

import { renderingRevisions } from "../../../template/revisions.ts";
import { digestOf } from "../../../util/digest.ts";
import { type Conversion, convertProject } from "../decisions/compose/convert.ts";
import type { ProjectFiles } from "../decisions/compose/load.ts";
import { placeholderScript } from "../scripts/compose.ts";

/** `files` is the project without a cluster, and `conversion` the result with the cluster. */
export function digestProject(file: string, files: ProjectFiles, conversion: Conversion): string {
  const seen = new Map<string, unknown>();

  // What does not exist is left out, because another version may look for further files and variables.
  const observe = <T>(key: string, value: T, summary: unknown = value): T => {
    if (value !== undefined) seen.set(key, summary);
    return value;
  };

  const observed: ProjectFiles = {
    ...files,
    members: new Map(),
    environment: new Proxy(files.environment, {
      get: (variables, name: string) => observe(`variable ${name}`, variables[name]),
    }),
    inspect: (path) => {
      const entry = files.inspect(path);

      // Every checkout has another real path. Registry credentials go with the pull, and are no part of a unit.
      return path === "auth.json"
        ? entry
        : observe(`entry ${path}`, entry, { ...entry, realPath: undefined });
    },
    read: (path, bytesMax) => {
      const bytes = files.read(path, bytesMax);
      return path === "auth.json"
        ? bytes
        : observe(`file ${path}`, bytes, Buffer.from(bytes).toString("base64"));
    },
    privateFiles: (path, excluded) => observe(`private ${path}`, files.privateFiles(path, excluded)),
  };

  // The state of the cluster changes all the time, so only its effect counts, such as that of a default in cluster.toml.
  const without = linesOf(convertProject(file, observed, placeholderScript()));
  const within = linesOf(conversion);
  const added = [...within].filter((line) => !without.has(line));
  const removed = [...without].filter((line) => !within.has(line));

  return digestOf([
    renderingRevisions["compose"] ?? 0,
    conversion.name,
    [...seen.keys()].sort().map((key) => [key, seen.get(key)]),
    [...(files.imageVolumes ?? [])].filter(([, volumes]) => volumes.length > 0).sort(),
    files.pulledImages ?? [],
    added.sort(),
    removed.sort(),
  ]);
}

const linesOf = ({ files }: Conversion): Set<string> =>
  new Set(files.flatMap(({ name, text }) => text.split("\n").map((line) => `${name} ${line}`)));
