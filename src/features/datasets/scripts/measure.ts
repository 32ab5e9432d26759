// Runs measure.sh on a machine, and reads from its output what the recent runs of a backup unit have cost.

import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { SnapshotCost } from "../decisions/snapshot-cost.ts";

/** Returns the output of measure.sh. */
export async function measureData(
  connection: Connection,
  ...args: readonly [
    "histories" | "progress" | "runs" | "room" | "size" | "snapshots" | "unarchived",
    ...string[],
  ]
): Promise<string> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/datasets/scripts/measure.sh"),
    isPiped: true,
    args,
    limitMs: 30_000,
    outputBytesMax: 2 * 2 ** 20,
    failure: { code: "data-command-failed" },
  });

  return stdout.trim();
}

/** The only line that a frequent backup unit logs for a snapshot. */
const SUMMARY = /^replicated snapshot \S+ in (\d+) ms(?:; paused \S+ for (\d+) ms)?$/;

interface Run extends SnapshotCost {
  /** It found recent snapshots of another live cluster. */
  readonly isShared?: true;
}

/**
 * The successful runs in the journal of a backup unit, oldest first. The journal outlasts a leader, and the units of earlier
 * releases log their pauses too.
 */
export function parseRuns(journal: string): Run[] {
  const runs: Run[] = [];
  let current: { readonly startMs: number; pauseMs: number; isShared?: true } | undefined;
  for (const line of journal.split("\n").filter((one) => one.startsWith("{"))) {
    const entry: Readonly<Record<string, unknown>> = JSON.parse(line);
    const atMs = Math.round(Number(entry["__MONOTONIC_TIMESTAMP"]) / 1000);
    const [, pauseMs = 0] = /^paused \S+ for (\d+) ms$/.exec(String(entry["MESSAGE"])) ?? [];
    if (current) current.pauseMs = Math.max(current.pauseMs, Number(pauseMs));
    if (current && String(entry["MESSAGE"]).startsWith("backup-shared:")) current.isShared = true;

    const summary = SUMMARY.exec(String(entry["MESSAGE"]));
    if (summary) {
      runs.push({ durationMs: Number(summary[1]), pauseMs: Number(summary[2] ?? 0) });
      current = undefined;
    }

    if (entry["JOB_TYPE"] !== "start") continue;

    const result = entry["JOB_RESULT"];
    if (current && result === "done") {
      const { startMs, ...run } = current;
      runs.push({ durationMs: atMs - startMs, ...run });
    }

    current = result === undefined ? { startMs: atMs, pauseMs: 0 } : undefined;
  }

  return runs;
}
