import { existsSync, readFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { initPid } from "../rig/power.ts";
import { waitUntil } from "../rig/process.ts";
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
const RENEWAL_LIMIT_MS = 120_000;

/** Looks into a machine from the host. Polling faster would take processor time from the leader change, because all are watched at once. */
export async function untilRenewed(machine: Machine): Promise<FirstRenewal> {
  const look = createLook(machine);
  const epoch = () => look("epoch").split(" ")[1];
  const first = epoch();
  let deadline = look("deadline");
  let registeredAtMs = 0;

  await waitUntil(RENEWAL_LIMIT_MS, `a new leader renews the lease of ${machine.name}`, () => {
    if (epoch() === first) {
      deadline = look("deadline");
      return false;
    }

    registeredAtMs ||= performance.now();
    return look("deadline") !== deadline;
  });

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

/** Returns a function that tells whether the machine has fenced since this call. A guard's last resort is a reboot. */
export function watchFencing({ directory }: Machine): () => boolean {
  const pid = initPid(directory);
  const before = readRun(pid, "fenced");
  return () => initPid(directory) !== pid || readRun(pid, "fenced") !== before;
}

/** What was read last stands for a file that is just being written. */
function createLook(machine: Machine): (file: string) => string {
  const known = new Map<string, string>();

  // Finding it for each look would take a sixth of a processor from the machines.
  let pid = initPid(machine.directory);
  return (file) => {
    const text = readRun(pid, file);
    if (text !== "") known.set(file, text);
    // A reboot gives the machine a new init process.
    else if (!existsSync(`/proc/${pid}`)) pid = initPid(machine.directory);

    return known.get(file) ?? "";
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
