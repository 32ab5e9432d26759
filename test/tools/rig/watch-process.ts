import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "./machine.ts";
import { initPid } from "./power.ts";

const POLL_MS = 4;

/** The machine on which this process runs, if its command line matches. */
function machineOf(pid: string, pattern: RegExp, machines: readonly Machine[]): Machine | undefined {
  try {
    if (!pattern.test(readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " "))) return undefined;

    const namespace = readlinkSync(`/proc/${pid}/ns/pid`);
    return machines.find(({ directory }) => {
      const init = initPid(directory);
      return init !== undefined && readlinkSync(`/proc/${init}/ns/pid`) === namespace;
    });
  } catch {
    return undefined; // The process has ended.
  }
}

/**
 * Waits until a new process whose command line matches has ended or has run for `runMs`, and returns its machine. Returns undefined
 * if `operation` ends first.
 */
export async function watchProcess(
  machines: readonly Machine[],
  pattern: RegExp,
  runMs: number,
  operation: Promise<unknown>,
): Promise<Machine | undefined> {
  const earlier = new Set(readdirSync("/proc"));
  let isOver = false;
  void Promise.allSettled([operation]).then(() => (isOver = true));

  for (; !isOver; await sleep(POLL_MS)) {
    for (const pid of readdirSync("/proc").filter((each) => !earlier.has(each))) {
      const machine = machineOf(pid, pattern, machines);
      if (!machine) continue;

      const end = performance.now() + runMs;
      while (performance.now() < end && machineOf(pid, pattern, [machine])) await sleep(1);
      return machine;
    }
  }

  return undefined;
}
