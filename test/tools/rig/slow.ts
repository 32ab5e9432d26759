// Slow machines, and what they must not leave behind.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { withFrozenDisk } from "./freeze-disk.ts";
import type { Machine } from "./machine.ts";

/** Limits a machine to a share of one core for a time, or until it reboots. */
export async function throttle(machine: Machine, seconds: number, cores: number): Promise<void> {
  const lift = () => machine.limitCpu(undefined);
  machine.limitCpu(cores);
  process.prependListener("exit", lift);
  await sleep(seconds * 1000);
  process.off("exit", lift);
  lift();
}

/** Blocks all writes to a machine's root disk for a time. */
export const stallDisk = (machine: Machine, seconds: number): Promise<void> =>
  withFrozenDisk(machine, "/", () => sleep(seconds * 1000));

const script = readFileSync(new URL("./census.sh", import.meta.url), "utf8");
const kinds = ["SSH connections", "SSH sessions", "sockets of SSH channels", "processes"];
const SAMPLES = 10;

/** Counts by descriptions such as "processes on m1". */
export type Census = ReadonlyMap<string, number>;

/** Takes the lowest counts of several seconds, which leaves out health checks and other short commands. */
export async function takeCensus(machines: readonly Machine[]): Promise<Census> {
  const census = new Map<string, number>();
  for (let sample = 0; sample < SAMPLES; sample++, await sleep(600)) {
    for (const machine of machines) {
      const counts = (await machine.exec("bash", "-c", script)).split(" ").map(Number);
      for (const [index, kind] of kinds.entries()) {
        const key = `${kind} on ${machine.name}`;
        census.set(key, Math.min(counts[index], census.get(key) ?? Infinity));
      }
    }
  }

  return census;
}

/** Waits until each machine has the leader's connection and a prepared session of every member. */
export async function takeBaseline(machines: readonly Machine[], members: number): Promise<Census> {
  for (let attempt = 1; ; attempt++) {
    const census = await takeCensus(machines);

    // This census may have seen a connection before its sessions were open.
    if (machines.every(({ name }) => census.get(`${kinds[0]} on ${name}`)! > members)) {
      return takeCensus(machines);
    }

    if (attempt === 10) throw new Error(`the members do not connect: ${[...census].join("; ")}`);
  }
}

export const describeGrowth = (before: Census, after: Census): string[] =>
  [...after].flatMap(([key, count]) =>
    count <= before.get(key)! ? [] : `${count} ${key} instead of ${before.get(key)}`,
  );
