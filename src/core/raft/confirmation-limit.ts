// After a power cut, a new leader must know how long the former one may have renewed leases, but the members have
// forgotten when they last confirmed it. Each member therefore keeps a time on its disk that lies a little ahead, and
// confirms nothing after it. former-leaders.ts uses that time.

import { open } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { type Disk, syncDirectory } from "./disk.ts";

const FILE = "confirmation-limit";

/** A power cut is dated up to this much too late. With the lease, the default delay and one interval, that fits a loss limit of 60 s. */
const AHEAD_MS = 15_000;

/** The rest of `AHEAD_MS` is left for a disk that stalls. Less than 5 s then remain until the next routine sync (raft.md, rule 17). */
const REFRESH_MS = 6_000;

export interface TimedSync {
  readonly startedMs: number;
  readonly tookMs: number;
}

/** A time on disk after which this member has helped to confirm no leader (raft.md, rule 13). */
export interface ConfirmationLimit {
  /** The limit of the previous process, in ms since the epoch; undefined: unknown. */
  readonly endedBy: number | undefined;
  /** Resolves when the limit is in the future or erased. Rejects if the disk permits neither. */
  beforeConfirming(): Promise<void>;
  /** Advances the limit early, so that the log's sync also commits the file's new time. Waits for the write, but not for its sync. */
  beforeRoutineSync(): Promise<void>;
  /** When the previous process wrote its last limit. */
  readonly writtenAt: number | undefined;
  lastSync(): TimedSync | undefined;
}

/** Unless `isNeeded`, there is no limit, and so confirmations do not depend on the disk. */
export async function openConfirmationLimit(
  disk: Disk,
  clock: Pick<Clock, "now" | "wall">,
  log: Log,
  isNeeded: () => boolean,
): Promise<ConfirmationLimit> {
  const endedBy = Date.parse((await disk.read(FILE))?.toString() ?? "") || undefined;

  /** The earliest limit that a power cut could leave on the disk. */
  let limit = endedBy;
  let dueMs = 0;
  let writing: Promise<void> | undefined;

  /** Whether this process has put a whole date on the disk, and nothing has failed since. */
  let isInPlace = false;
  let lastSync: TimedSync | undefined;
  let onWritten = (): void => {};

  /** A replacement would write several times as much. The date lies within one sector, so a power cut leaves the old or the new one. */
  const overwrite = async (date: Buffer): Promise<void> => {
    const file = await open(join(disk.path, FILE), "r+");
    try {
      await file.writeFile(date);
      onWritten();

      const startedMs = clock.now();
      await file.datasync();
      lastSync = { startedMs, tookMs: clock.now() - startedMs };
    } finally {
      await file.close();
    }
  };

  const erase = async (): Promise<void> => {
    isInPlace = false;
    if (limit === undefined) return;

    await truncate(join(disk.path, FILE));

    // A power cut could otherwise undo the rename of a failed replacement.
    await syncDirectory(disk.path);
    limit = undefined;
  };

  const advance = async (): Promise<void> => {
    // A wall clock may be far behind after a boot.
    const next = Math.max(limit ?? 0, clock.wall() + AHEAD_MS);
    limit ??= next;

    try {
      const date = Buffer.from(new Date(next).toISOString());
      await (isInPlace ? overwrite(date) : disk.replace(FILE, date));
      isInPlace = true;
      limit = next;
    } catch (error) {
      log("debug", `erasing the confirmation limit: ${describeError(error)}`);
      await erase();
    }
  };

  const refresh = (): Promise<void> => {
    dueMs = clock.now() + REFRESH_MS;
    writing ??= (isNeeded() ? advance() : erase()).finally(() => {
      writing = undefined;
    });
    return writing;
  };

  const tryRefresh = (): Promise<void> =>
    refresh().catch((error) => log("warning", `could not update ${FILE}: ${describeError(error)}`));

  return {
    endedBy,
    writtenAt: endedBy && endedBy - AHEAD_MS,
    lastSync: () => lastSync,
    beforeConfirming: async () => {
      while (limit !== undefined && clock.wall() >= limit) await refresh();
      if (clock.now() >= dueMs) void tryRefresh();
    },
    beforeRoutineSync: async () => {
      if (!isInPlace || writing || clock.now() < dueMs - REFRESH_MS / 2) return;

      await new Promise<void>((resolve) => {
        onWritten = resolve;
        void tryRefresh().then(resolve);
      });
    },
  };
}

/** Needs no free space. */
async function truncate(path: string): Promise<void> {
  const file = await open(path, "r+").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });

  try {
    await file?.truncate();
    await file?.sync();
  } finally {
    await file?.close();
  }
}
