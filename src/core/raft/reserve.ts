import { execFile } from "node:child_process";
import { stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import type { Disk } from "./disk.ts";

/** Room for tens of thousands of entries about leases, elections and failovers. */
const RESERVE_BYTES = 16 << 20;

/** The reserve is replenished whenever the file has grown by this much. */
const REPLENISH_BYTES = 256 << 10;

/**
 * Keeps disk space allocated beyond the end of each appended file, so that a member keeps working when its disk is full. A
 * separate file that is deleted in an emergency would not do: the program that filled the disk would take that space too.
 */
export function withReserve(disk: Disk, log: Log): Disk {
  let hasFailed = false;

  const replenish = (name: string): Promise<void> =>
    allocate(join(disk.path, name)).then(
      () => {
        hasFailed = false;
      },
      (error) => {
        if (!hasFailed) log("warning", `cannot reserve disk space for the log: ${describeError(error)}`);
        hasFailed = true;
      },
    );

  return {
    ...disk,
    append: async (name) => {
      const file = await disk.append(name);
      let written = 0;
      void replenish(name);

      return {
        ...file,
        write: (data) => {
          file.write(data);
          written += data.length;
          if (written < REPLENISH_BYTES) return;

          written = 0;
          void replenish(name);
        },
      };
    },
  };
}

/** Node has no fallocate(2). The size of the file does not change, so a crash still leaves at most a torn tail. */
async function allocate(path: string): Promise<void> {
  const [{ size }, { bavail, bsize }] = await Promise.all([stat(path), statfs(path)]);
  const length = Math.min(RESERVE_BYTES, Math.floor((bavail * bsize) / 2));
  if (length === 0) return;

  await promisify(execFile)("fallocate", ["--keep-size", `--offset=${size}`, `--length=${length}`, path]);
}
