import { FlotillaError } from "../../../util/error.ts";
import type { MachineFile } from "../../lease/machine-files.ts";
import { withDeadline } from "../ssh/lifetime.ts";
import type { Connection } from "../ssh/ssh.ts";

/** Files of one machine, as root. Errors: "file-failed" with the path, "path-invalid", or the connection's end. */
export interface Files {
  /** Each file appears whole or not at all: written under another name, synced, renamed. In no order. */
  write(files: readonly MachineFile[]): Promise<void>;
  /** Missing files are no error. A directory that was made for one unit goes when it is empty. */
  remove(paths: readonly string[]): Promise<void>;
  /** Those that exist, by path. */
  read(paths: readonly string[]): Promise<Map<string, string>>;
}

export const fileModeDefault = 0o644;
/** Unit files and scripts are small; a longer one is a mistake. */
export const fileBytesMax = 2 ** 20;

/** A slow disk may take long, but a disk that hangs must not block us forever. */
export const batchLimitMs = 60_000;

/** `files` with checks of paths and lengths, a time limit and the end of the connection. */
export function guardedFiles(files: Files, { at, clock, life }: Connection): Files {
  const guard = <T>(work: Promise<T>) =>
    withDeadline(life.during(work), { clock, limitMs: batchLimitMs, what: "files", at });
  return {
    write: async (list) => {
      for (const file of list) checkFile(file, at);
      if (list.length > 0) await guard(files.write(list));
    },
    remove: async (paths) => {
      for (const path of paths) checkPath(path, at);
      if (paths.length > 0) await guard(files.remove(paths));
    },
    read: async (paths) => {
      for (const path of paths) checkPath(path, at);
      return paths.length > 0 ? guard(files.read(paths)) : new Map();
    },
  };
}

function checkFile(file: MachineFile, at: string): void {
  checkPath(file.path, at);
  const bytes = Buffer.byteLength(file.text);
  if (bytes <= fileBytesMax) return;
  throw new FlotillaError(
    "file-failed",
    `${file.path}: the file is too large (${bytes} bytes; the limit is ${fileBytesMax})`,
    { at },
  );
}

/** Control characters would break the lines of the sudo writer. systemd needs none. */
function checkPath(path: string, at: string): void {
  if (/^\/[^\0-\x1f]*[^\0-\x1f/]$/.test(path) && !path.split("/").includes("..")) return;
  throw new FlotillaError("path-invalid", `"${path}" is not an absolute file path`, { at });
}
