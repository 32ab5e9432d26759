// The interface through which the leader reads and writes a machine's files as root. A root login uses SFTP (sftp.ts);
// any other user goes through sudo, which is implemented here. Both ways share the checks of paths and sizes.

import { FlotillaError } from "../../../util/error.ts";
import { countOperation } from "../../../util/heap.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { MachineFile } from "../../lease/machine-files.ts";
import { filesDirectory } from "../../lease/paths.ts";
import { runScript } from "../script.ts";
import { scaleTimeout, withDeadline } from "../ssh/lifetime.ts";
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
const batchLimitMs = 60_000;

/** `files` with checks of paths and lengths, a time limit and the end of the connection. */
export function guardedFiles(files: Files, { at, clock, life, patienceMs }: Connection): Files {
  const limitMs = scaleTimeout(batchLimitMs, { patienceMs });

  const guard = <T>(work: () => Promise<T>): Promise<T> => {
    if (life.reason) throw life.reason;

    countOperation();
    return withDeadline(life.during(work()), { clock, limitMs, what: "files", at });
  };

  return {
    write: async (list) => {
      for (const file of list) checkFile(file, at);
      if (list.length > 0) await guard(() => files.write(list));
    },
    remove: async (paths) => {
      for (const path of paths) checkPath(path, at);
      if (paths.length > 0) await guard(() => files.remove(paths));
    },
    read: async (paths) => {
      for (const path of paths) checkPath(path, at);
      return paths.length > 0 ? guard(() => files.read(paths)) : new Map();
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

/**
 * Reads "MODE SIZE PATH" and SIZE bytes, repeated, then "end". Nothing is renamed before "end", so a stream that is cut off
 * changes nothing.
 */
const writeScript = shellScript("core/machine/files/write.sh").trimEnd();

const removeScript = shellScript("core/machine/files/remove.sh", {
  FILES_DIRECTORY: filesDirectory,
}).trimEnd();

/** Prints for each existing file its path and a line of base64. One byte more than allowed shows that a file is too long. */
const readScript = shellScript("core/machine/files/read.sh", { READ_BYTES: fileBytesMax + 1 }).trimEnd();

const outputBytesMax = 32 * 2 ** 20;

/** Files for a user who needs sudo to become root: one command for each batch, with the same promises as over SFTP. */
export function sudoFiles(connection: Connection): Files {
  const { at } = connection;

  const run = async (text: string, stdin: Buffer) => {
    const { stdout } = await runScript(connection, {
      shell: "bash",
      text,
      name: "flotilla-files",
      stdin,
      limitMs: batchLimitMs,
      outputBytesMax,
      failure: { code: "file-failed", message: (stderr) => stderr || "the file operation failed" },
    });

    return stdout;
  };

  const lines = (paths: readonly string[]) => Buffer.from(paths.map((path) => `${path}\n`).join(""));
  return {
    write: async (files) => {
      // sync needs at least one name.
      if (files.length === 0) return;

      const parts = files.map(({ path, text, mode = fileModeDefault }) => {
        const bytes = Buffer.from(text, "utf8");
        return Buffer.concat([Buffer.from(`${mode.toString(8)} ${bytes.length} ${path}\n`), bytes]);
      });
      await run(writeScript, Buffer.concat([...parts, Buffer.from("end 0 end\n")]));
    },
    remove: async (paths) => void (await run(removeScript, lines(paths))),
    read: async (paths) => {
      const output = (await run(readScript, lines(paths))).split("\n");
      const texts = new Map<string, string>();
      for (let index = 0; index + 1 < output.length; index += 2) {
        const bytes = Buffer.from(output[index + 1] ?? "", "base64");
        if (bytes.length > fileBytesMax) {
          throw new FlotillaError(
            "file-failed",
            `${output[index]}: the file is larger than ${fileBytesMax} bytes`,
            { at },
          );
        }

        texts.set(output[index] ?? "", bytes.toString("utf8"));
      }

      return texts;
    },
  };
}
