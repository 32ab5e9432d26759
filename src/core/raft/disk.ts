// The few file operations that the Raft log needs. They are an interface, so that the simulator can replace them with a
// disk that loses data in a crash.

import { mkdirSync, writeSync } from "node:fs";
import { type FileHandle, open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { FlotillaError } from "../../util/error.ts";

/** A file that only grows. After a failed `write` or `sync` its contents are unknown: stop, and never retry. */
export interface AppendFile {
  write(data: Buffer): void;
  /** Resolves when everything written so far survives a power cut. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** One directory of files. The simulator has another implementation, which loses and damages unsynced data. */
export interface Disk {
  /** Its path, for messages. */
  readonly path: string;
  read(name: string): Promise<Buffer | undefined>;
  /**
   * Replaces the file durably: after a crash either the old or the new contents are there, whole. After "disk-full" the old
   * contents are certainly there.
   */
  replace(name: string, content: Buffer): Promise<void>;
  /** Opens a file that exists, and syncs what it holds. */
  append(name: string): Promise<AppendFile>;
}

/** The directory `path`, created if missing, readable by its owner only. */
export function openDisk(path: string): Disk {
  mkdirSync(path, { recursive: true, mode: 0o700 });
  return {
    path,
    read: (name) =>
      readFile(join(path, name)).catch((error: NodeJS.ErrnoException) => {
        if (error.code === "ENOENT") return undefined;
        throw error;
      }),
    replace: async (name, content) => {
      const temporary = join(path, `${name}.new`);
      let isWritten = false;
      try {
        await writeFile(temporary, content, { mode: 0o600, flush: true });
        isWritten = true;
        await rename(temporary, join(path, name));
        await syncDirectory(path);
      } catch (cause) {
        // On a full disk this file would take the space that somebody frees.
        await rm(temporary, { force: true });
        throw unwritable(join(path, name), cause, !isWritten);
      }
    },
    append: async (name) => {
      const handle = await open(join(path, name), "a", 0o600);
      const file = appendFile(handle, join(path, name));

      // A killed process may have left entries only in the page cache, and this one will acknowledge them.
      if ((await handle.stat()).size > 0) await file.sync();
      return file;
    },
  };
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

function appendFile(file: FileHandle, path: string): AppendFile {
  return {
    // This only fills the page cache, and is cheaper than the thread pool.
    write: (data) => {
      try {
        for (let done = 0; done < data.length;) done += writeSync(file.fd, data, done);
      } catch (cause) {
        throw unwritable(path, cause);
      }
    },
    sync: () =>
      file.datasync().catch((cause: unknown) => {
        throw unwritable(path, cause);
      }),
    close: () => file.close(),
  };
}

function unwritable(path: string, cause: unknown, isIntact = false): FlotillaError {
  const isFull = cause instanceof Error && "code" in cause && cause.code === "ENOSPC";
  return new FlotillaError(isFull && isIntact ? "disk-full" : "disk-failed", "write failed", {
    at: path,
    cause,
    hint: isFull ? "free some disk space; systemd restarts flotillad automatically" : undefined,
  });
}
