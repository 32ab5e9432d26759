// A Compose file in another directory has paths that are relative to that directory. This file resolves them, so that
// the rest of the conversion can take every path as relative to the project.

import { posix } from "node:path";
import { FlotillaError } from "../../../../util/error.ts";
import type { Node } from "./document.ts";
import type { Findings } from "./findings.ts";
import type { ProjectFiles } from "./load.ts";

export const pathFrom = (directory: string, path: string): string =>
  path.startsWith("/") ? path : posix.join(directory, path);

const pathKeys =
  /^\/(services\/[^/]+\/(build\/(context|additional_contexts\/.+)|env_file(\/path)?|extends\/file|volumes\/source)|(secrets|configs)\/[^/]+\/file)$/;

/** Makes the paths of a normalized document in `directory` relative to the project's directory. */
export function rebase(node: Node, directory: string, key = ""): Node {
  if (directory === "." || node.kind === "null") return node;
  if (node.kind === "list") return { ...node, items: node.items.map((one) => rebase(one, directory, key)) };

  const isMount = /^\/services\/[^/]+\/volumes$/.test(key);
  if (node.kind === "map") {
    const type = node.entries.get("type");
    if (isMount && (type?.kind !== "text" || type.text !== "bind")) return node;

    const entries = new Map(
      [...node.entries].map(([name, one]) => [name, rebase(one, directory, `${key}/${name}`)]),
    );
    return { ...node, entries };
  }

  const isRelative = isMount
    ? node.text.startsWith(".")
    : pathKeys.test(key) && !/^([/~]|[\w-]+:|git@|$)/.test(node.text);
  if (!isRelative || /^\$\{?PWD\b/.test(node.written)) return node;

  const text = isMount
    ? `${directory}/${node.text}`.replace(/^(?!\/)/, "./")
    : posix.join(directory, node.text);
  return { ...node, text };
}

/** Undefined if the path cannot be read, which is reported where it is used. */
export function exists(files: ProjectFiles, path: string): boolean | undefined {
  try {
    return files.inspect(path) !== undefined;
  } catch (error) {
    if (error instanceof FlotillaError) return undefined;
    throw error;
  }
}

export interface RelocatedFiles extends ProjectFiles {
  /** Where a path of the Compose file is, relative to the directory that is applied. */
  locate(path: string): string;
}

/**
 * The files as the first entry of COMPOSE_FILE sees them from `directory`. Its paths are not rewritten, because they name the
 * directories of the dataset. The applied directory is the second choice, because deployed projects may have their files there.
 */
export function relocate(files: ProjectFiles, directory: string, findings: Findings): RelocatedFiles {
  const locate = (path: string): string => {
    if (directory === "." || path === "restic.env" || path === "auth.json") return path;

    const proper = pathFrom(directory, path);
    if (exists(files, proper) || !exists(files, path)) return proper;

    findings.warn(
      { at: files.label(path) },
      `this is used in place of ${files.label(proper)}, which was not found`,
    );
    return path;
  };

  return {
    ...files,
    locate,
    label: (path) => files.label(locate(path)),
    inspect: (path) => files.inspect(locate(path)),
    read: (path, bytesMax) => files.read(locate(path), bytesMax),
    privateFiles: (path, excluded) => files.privateFiles(locate(path), excluded),
  };
}
