// `flotillactl data import --from` copies a project's files from a Docker host.
//
// A file that an import copies may also be in the project. That version may be a correction, or an old copy of a database, so only
// the user can choose.

import { createHash } from "node:crypto";
import { lstatSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { relative, resolve } from "node:path";
import { usageError } from "../../../cli/exit.ts";
import { confirm, print, tell } from "../../../cli/output/terminal.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { describeError } from "../../../util/error.ts";
import type { Conversion } from "../decisions/compose/convert.ts";
import type { Copy } from "../decisions/compose/import.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { BYTES_MAX, neverShipped } from "./compose-files.ts";
import { ENTRIES_MAX } from "./compose-search.ts";

/** A file of the project whose counterpart on the machine is to be imported. */
export interface LocalFile extends Copy {
  /** Absolute. */
  readonly path: string;
  readonly checksum: string;
}

/** Lists the files that a release would deliver to the places that `copies` fill. */
export function listLocalFiles(
  directory: string,
  { name, dataMounts, sources }: Pick<Conversion, "name" | "dataMounts" | "sources">,
  copies: readonly Copy[],
): LocalFile[] {
  const skipped = new Set([...sources].map((path) => resolve(directory, path)));
  const files = new Map<string, LocalFile>();
  for (const [path, projectPath] of new Map(dataMounts.map((one) => [one.path, one.projectPath]))) {
    const place = relative(dataDirectoryOf(name), path);
    const copy = copies.find(({ to }) => isBelow(place, to));
    if (!copy || projectPath === undefined) continue;

    const root = resolve(directory, projectPath);
    try {
      for (const [path, checksum] of checksumsBelow(root, skipped)) {
        const to = place + path.slice(root.length);
        files.set(to, { path, checksum, to, from: copy.from + to.slice(copy.to.length) });
      }
    } catch (error) {
      tell(`Warning: cannot compare all of ${root} with ${copy.from}: ${describeError(error)}`);
    }
  }

  return [...files.values()];
}

/** The checksums are those of `checksum` in compose.sh. */
function* checksumsBelow(root: string, skipped: ReadonlySet<string>): Generator<[string, string]> {
  const digest = (data: string | Buffer): string => createHash("sha256").update(data).digest("hex");
  const queue = [root];
  let bytes = 0;

  for (const path of queue) {
    const stats = path === root ? statSync(path) : lstatSync(path);
    bytes += stats.size;
    if (bytes > BYTES_MAX || queue.length > ENTRIES_MAX) throw new Error("it is too large for a release");

    if (stats.isSymbolicLink()) {
      yield [path, digest(`link ${readlinkSync(path)}`)];
    } else if (stats.isFile()) {
      yield [path, digest(readFileSync(path))];
    } else if (stats.isDirectory()) {
      for (const name of readdirSync(path).sort()) {
        if (!neverShipped.includes(name) && !skipped.has(`${path}/${name}`) && !/[\n\r]/.test(name)) {
          queue.push(`${path}/${name}`);
        }
      }
    }
  }
}

export interface Choices {
  readonly keepLocal?: readonly string[];
  readonly yes?: boolean;
}

/**
 * Names the files that differ, and returns the text of the dataset's imported.sha256. A start replaces a version that is listed
 * there, and delivers none that is listed. `remote` is the output of `checksums` in import.sh.
 */
export async function settleDifferences(
  directory: string,
  files: readonly LocalFile[],
  remote: readonly string[],
  { keepLocal = [], yes }: Choices,
  signal: AbortSignal,
): Promise<string> {
  const covers = (given: string, { path }: LocalFile): boolean => isBelow(path, resolve(directory, given));
  const unknown = keepLocal.find((given) => !files.some((file) => covers(given, file)));
  if (unknown !== undefined) {
    throw usageError(
      `--keep-local ${unknown} names no file of the project that the import would replace`,
      `nothing was imported; write the path relative to ${directory}`,
    );
  }

  const checksums = new Map(remote.map((line) => [line.slice(66), line.slice(0, 64)]));
  const lines: string[] = [];
  for (const file of files) {
    const imported = checksums.get(file.from);
    if (imported === undefined) continue;

    lines.push(`${imported}  ${file.to}\n`);
    if (imported === file.checksum) continue;

    const name = relative(directory, file.path);
    const difference = `${name} differs from ${file.from}`;
    const isLocal =
      keepLocal.length > 0
        ? keepLocal.some((given) => covers(given, file))
        : !yes && (await confirm(`${difference}. Keep the local version`, signal));

    if (isLocal) {
      print(`${difference}; the local version will be used`);
    } else {
      lines.push(`${file.checksum}  ${file.to}\n`);
      tell(
        `Warning: ${difference}, which will be used instead; if it is a correction, import with --keep-local ${name}`,
      );
    }
  }

  return lines.join("");
}
