// The end of `flotillactl cp` that is on this host: it packs local files with tar, or unpacks the archive that a
// service sends. That archive cannot be trusted, so it is unpacked in an empty directory and only then moved into
// place.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { basename, dirname, join, sep } from "node:path";
import type { Readable, Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { onExit } from "../../../cli/exit.ts";

import { syncPath } from "../../../util/durable-file.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { OMITTED_LOG, STALE_LOG } from "../scripts/copy.ts";

/** A process that reads or writes an archive. */
export interface Archiver {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Rejects if the process fails. */
  readonly ended: Promise<void>;
  stop(): void;
}

export const copyError = (message: string): FlotillaError => new FlotillaError("copy-failed", message);

const isDirectory = (path: string, stat = lstatSync): boolean =>
  stat(path, { throwIfNoEntry: false })?.isDirectory() === true;

function startTar(...args: string[]): Archiver {
  // macOS would add a file with the attributes of each file, and the user's options could permit absolute paths.
  // Only GNU tar interprets backslashes in names, and only it reads TAR_OPTIONS.
  const child = spawn("tar", ["-f", "-", ...args], {
    env: { ...process.env, COPYFILE_DISABLE: "1", TAR_OPTIONS: "--no-unquote" },
  });

  const stop = (): void => void child.kill();
  onExit(stop);

  const ended = Promise.all([once(child, "close"), text(child.stderr)]).then(
    ([[code], errors]) =>
      code === 0 ? undefined : Promise.reject(copyError(errors.trim() || "tar was interrupted")),
    (error) => Promise.reject(copyError(`cannot run tar on this computer: ${describeError(error)}`)),
  );

  return { stdin: child.stdin, stdout: child.stdout, ended, stop };
}

const sizeOf = (path: string): number =>
  isDirectory(path)
    ? readdirSync(path).reduce((sum, name) => sum + sizeOf(join(path, name)), 0)
    : lstatSync(path).size;

/** The suffixes of the logs that SQLite has left beside a file. */
const logsOf = (path: string): string[] =>
  ["-wal", "-journal"].filter((suffix) => {
    const stats = existsSync(path + suffix) ? statSync(path + suffix) : undefined;
    return stats?.isFile() && stats.size > 0;
  });

export interface LocalSource {
  /** `.` for the contents of a directory. */
  readonly name: string;
  readonly kind: "file" | "directory";
  readonly bytes: number;
  pack(): Archiver;
}

export function openSource(path: string): LocalSource {
  if (!lstatSync(path, { throwIfNoEntry: false })) throw copyError("no such file or directory");

  const [name, bytes] = [basename(path) === ".." ? "." : basename(path), sizeOf(path)];
  const [log] = isDirectory(path) ? [] : logsOf(path);
  if (log !== undefined) throw copyError(`${name}${log} ${OMITTED_LOG}`);

  return isDirectory(path)
    ? { name, bytes, kind: "directory", pack: () => startTar("-c", "-C", path, ".") }
    : { name, bytes, kind: "file", pack: () => startTar("-c", "-C", dirname(path), `./${name}`) };
}

/**
 * Stores the archive that `receive` writes at `path`, or as its entry `name` if that is a directory. A service chooses the names
 * and links in the archive, so it is unpacked in an empty directory, which tar does not leave, and then moved without following links.
 */
export async function storeArchive(
  path: string,
  name: string,
  receive: (unpack: () => Archiver) => Promise<void>,
): Promise<void> {
  const existing = statSync(path, { throwIfNoEntry: false });
  const isInside = existing?.isDirectory() === true;

  // A rename would replace a file such as /dev/null.
  if (existing && !isInside && !existing.isFile()) {
    throw copyError(`${path} is neither a regular file nor a directory`);
  }

  const parent = isInside ? path : dirname(path);
  if (!isDirectory(parent, statSync)) throw copyError(`the directory ${parent} does not exist`);

  const scratch = mkdtempSync(join(parent, ".flotilla-cp-"));
  try {
    await receive(() => startTar("-x", "--no-same-owner", "--no-same-permissions", "-C", scratch));
    makeWritable(scratch);

    const [top, ...others] = readdirSync(scratch).map((entry) => join(scratch, entry));
    if (top === undefined || others.length > 0) {
      throw copyError("the machine did not send one file or directory");
    }

    if (!isInside && path.endsWith(sep) && !isDirectory(top)) throw copyError(`${path} is not a directory`);
    commit(top, isInside ? path + sep + name : path);
  } finally {
    makeWritable(scratch);
    rmSync(scratch, { recursive: true });
  }
}

/** Moves unpacked files into place. After a power cut, each is either the old or the new one, complete. */
function commit(source: string, target: string): void {
  const renames = renamesFor(source, target);
  for (const [from, to] of renames) {
    for (const suffix of isDirectory(from) ? [] : logsOf(to)) {
      if (!existsSync(from + suffix)) throw copyError(`${basename(to)}${suffix} ${STALE_LOG}`);
    }
  }

  // This is much faster than a sync of each file. macOS ignores the arguments.
  execFileSync("sync", ["-f", "--", dirname(source)]);
  for (const [from, to] of renames) renameSync(from, to);
  for (const directory of new Set(renames.map(([, to]) => dirname(to)))) syncPath(directory);
}

/** A read-only directory can be neither moved nor emptied. */
function makeWritable(directory: string): void {
  chmodSync(directory, lstatSync(directory).mode | 0o700);
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    if (entry.isDirectory()) makeWritable(join(directory, entry.name));
  }
}

/** The renames that merge `from` into `to`. A conflict is thus found before the first change. */
function renamesFor(from: string, to: string): [from: string, to: string][] {
  const existing = lstatSync(to, { throwIfNoEntry: false });
  if (existing && existing.isDirectory() !== isDirectory(from)) {
    throw copyError(`${to} exists, and is ${existing.isDirectory() ? "" : "not "}a directory`);
  }

  if (!existing?.isDirectory()) return [[from, to]];
  return readdirSync(from).flatMap((name) => renamesFor(join(from, name), to + sep + name));
}
