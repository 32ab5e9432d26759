import { constants } from "node:fs";
import { open, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { MemberDisk } from "../../api/contract/member.ts";
import type { Clock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";

/** The median of this many syncs ignores a single stall. */
const SAMPLES = 5;
/** A sync that has not returned after this time is reported without waiting for it. */
const HUNG_MS = 5_000;

export interface DiskProbe {
  /** Takes one measurement, unless the previous one is still running. */
  measure(): Promise<void>;
  report(): MemberDisk | undefined;
}

/** An idle cluster appends nothing to its log, so only a probe finds a bad disk before an election depends on it. */
export function createDiskProbe(path: string, clock: Pick<Clock, "now">, sync = syncProbeFile): DiskProbe {
  let samples = new Array<number>(SAMPLES).fill(0);
  let freeBytes: number | undefined;
  let error: string | undefined;
  let startedMs: number | undefined;
  return {
    measure: async () => {
      if (startedMs !== undefined) return;
      startedMs = clock.now();
      try {
        const { bavail, bsize } = await statfs(path);
        freeBytes = bavail * bsize;
        samples = [...samples.slice(1), await sync(path, clock)];
        error = undefined;
      } catch (cause) {
        freeBytes ??= 0;
        error = describeError(cause);
      }
      startedMs = undefined;
    },
    report: () => {
      const runningMs = startedMs === undefined ? 0 : clock.now() - startedMs;
      const medianMs = samples.toSorted((a, b) => a - b)[Math.floor(SAMPLES / 2)] ?? 0;
      const syncMs = Math.round(runningMs >= HUNG_MS ? runningMs : medianMs);
      return freeBytes === undefined ? undefined : { path, freeBytes, syncMs, error };
    },
  };
}

/** Returns the duration of the sync in milliseconds. */
async function syncProbeFile(directory: string, clock: Pick<Clock, "now">): Promise<number> {
  const file = await open(join(directory, "disk-probe"), constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await file.write("\n");
    const startedMs = clock.now();
    await file.datasync();
    return clock.now() - startedMs;
  } finally {
    await file.close();
  }
}
