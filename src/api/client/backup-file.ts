// Reads and writes the file of `flotillactl snapshot`, which has the cluster's whole replicated state, including its
// secrets.

import { existsSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { type Backup, decodeBackup } from "../../core/cluster/snapshot-file.ts";
import { openDisk } from "../../core/raft/disk.ts";
import { FlotillaError } from "../../util/error.ts";
import { readNamed, readSettings } from "../../util/text-file.ts";

/** A snapshot is written as a single string, and this is the longest string that V8 supports. */
const SNAPSHOT_BYTES_MAX = 512 * 2 ** 20;

/** Reads a snapshot file. Throws "file-unreadable", "file-not-text" and the errors of `decodeBackup`. */
export const readBackup = (file: string): Backup =>
  decodeBackup(
    readNamed(file, (path) => readSettings(path, SNAPSHOT_BYTES_MAX)),
    file,
  );

/** Writes a snapshot in place of the file: durably, completely or not at all, and readable by its owner alone. */
export async function writeBackup(file: string, text: string): Promise<void> {
  const directory = dirname(resolve(file));
  if (!existsSync(directory)) {
    throw new FlotillaError("file-unwritable", "the directory does not exist", { at: directory });
  }

  await openDisk(directory).replace(basename(file), Buffer.from(text));
}
