import { setTimeout as sleep } from "node:timers/promises";
import { formatLease } from "../../../src/bootstrap/lease.ts";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { standardLease } from "../../../src/core/lease/tolerance.ts";
import { cpuMsOfMachine } from "../rig/cgroup.ts";
import { bootstrapCluster, type Cluster, membersOf } from "../rig/cluster.ts";
import { initPid } from "../rig/power.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { measureLeaderChanges } from "./election.ts";
import { memory } from "./memory.ts";
import { allReady, writeUnit } from "./site.ts";

const MACHINES = 30;
const IDLE_MS = 10_000;
const SERVICE = "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes\n";

/** The share of one core that each machine uses as a whole, in percent. */
async function cpuShares(machines: readonly Machine[]): Promise<number[]> {
  const usedMs = () => machines.map(({ directory }) => cpuMsOfMachine(initPid(directory)));
  const before = usedMs();
  await sleep(IDLE_MS);
  return usedMs().map((ms, index) => (100 * (ms - before[index])) / IDLE_MS);
}

async function measureIdle(cluster: Cluster, { report }: Bed): Promise<void> {
  const { machines } = cluster.rig;
  const [leader, members] = [await cluster.leader(), membersOf(cluster.rig)];
  const shares = await cpuShares(machines);

  const roleOf = (machine: Machine) =>
    machine === leader ? "the leader" : members.includes(machine) ? "another member" : "a worker";

  for (const role of ["the leader", "another member", "a worker"]) {
    report(
      `idle CPU of ${role}`,
      "%",
      shares.filter((_, index) => roleOf(machines[index]) === role),
    );
  }

  report("memory of the leader's flotillad", "MB", [await memory(leader, "VmRSS")]);
}

/** Thirty machines, each with an exclusive unit and therefore a lease. Each run cuts the power of the leader. */
export const scale: Bench = {
  runs: 10,
  needsMachines: true,
  measure: async (bed) => {
    const rig = await openRig({ name: "bench-scale", machines: bed.machines ?? MACHINES, say: bed.say });
    bed.report("idle CPU of a machine before bootstrap", "%", await cpuShares(rig.machines));

    const { ttlS } = bed.scenario;
    const lease = ttlS === undefined ? defaultLease : { ...standardLease, ttlMs: ttlS * 1000 };
    const startMs = performance.now();
    const cluster = await bootstrapCluster(rig, undefined, {}, formatLease(lease));

    await allReady(cluster);
    bed.report("bootstrap, until all machines are ready", "s", [(performance.now() - startMs) / 1000]);
    await cluster.expect("submit", writeUnit(cluster, "idle@.service", SERVICE));
    await cluster.expect("start", ...rig.machines.map(({ name }) => `idle@${name}.service`));
    await measureIdle(cluster, bed);
    await measureLeaderChanges(cluster, bed, 1, lease.ttlMs);
    await rig.down();
  },
};
