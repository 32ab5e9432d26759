import { readFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { initPid } from "../rig/power.ts";
import type { Machine } from "../rig/rig.ts";

/** The first renewal by another leader. */
export interface FirstRenewal {
  /** When that leader had registered, and when the machine had its new deadline, by performance.now(). */
  readonly registeredAtMs: number;
  readonly renewedAtMs: number;
  /** What was left of the old leader's lease then; below zero: the machine has fenced. */
  readonly leftMs: number;
}

const LOOK_EVERY_MS = 3;

/** Looks into a machine from the host, so that the machine has no work by it. */
export async function untilRenewed(machine: Machine): Promise<FirstRenewal> {
  const look = createLook(machine);
  const epoch = () => look("epoch").split(" ")[1];
  const first = epoch();
  let deadline = look("deadline");
  while (epoch() === first) {
    deadline = look("deadline");
    await sleep(systemClock, LOOK_EVERY_MS);
  }
  const registeredAtMs = performance.now();
  while (look("deadline") === deadline) await sleep(systemClock, LOOK_EVERY_MS);
  return { registeredAtMs, renewedAtMs: performance.now(), leftMs: Number(deadline) * 10 - bootTimeMs() };
}

/** Watches all leases until it is ended; gives the longest time between two renewals of one machine, in milliseconds. */
export function watchRenewals(machines: readonly Machine[]): { end(): number } {
  const [beganMs, watched] = [performance.now(), machines.map(createLook)];
  const last = watched.map((look) => ({ deadline: look("deadline"), atMs: beganMs }));
  let longestMs = 0;
  const lookAgain = () => {
    const nowMs = performance.now();
    for (const [n, look] of watched.entries()) {
      const [deadline, before] = [look("deadline"), last[n]];
      if (before) longestMs = Math.max(longestMs, nowMs - before.atMs);
      if (deadline !== before?.deadline) last[n] = { deadline, atMs: nowMs };
    }
  };
  const timer = setInterval(lookAgain, LOOK_EVERY_MS);
  return {
    end: () => {
      clearInterval(timer);
      lookAgain();
      return longestMs;
    },
  };
}

/** The time from the expiry of the machine's lease until `isFenced` holds, in milliseconds. */
export async function fencingMs(machine: Machine, isFenced: () => boolean): Promise<number> {
  const look = createLook(machine);
  let deadline = look("deadline");
  while (!isFenced()) {
    deadline = look("deadline");
    await sleep(systemClock, LOOK_EVERY_MS);
  }
  return bootTimeMs() - Number(deadline) * 10;
}

/** How often the machine's guards have fenced. */
export const fences = (machine: Machine): number =>
  readRun(initPid(machine.directory), "fenced").split("\n").filter(Boolean).length;

/** What was read last stands for a file that is just being written. */
function createLook(machine: Machine): (file: string) => string {
  const known = new Map<string, string>();
  // Finding it for each look would take a sixth of a processor from the machines.
  const pid = initPid(machine.directory);
  return (file) => {
    const text = readRun(pid, file) || (known.get(file) ?? "");
    known.set(file, text);
    return text;
  };
}

/** The machines of this rig show the host's boot clock. */
const bootTimeMs = () => Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 1000;

function readRun(pid: number | undefined, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/root/run/flotilla/${file}`, "utf8").trim();
  } catch {
    return "";
  }
}
