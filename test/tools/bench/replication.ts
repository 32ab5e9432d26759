import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_SOCKET } from "../../../src/api/client/endpoint.ts";
import { nextCopy } from "../../e2e/fixtures/local-disks.ts";
import { bootstrapWithPool, poolPackages } from "../../e2e/fixtures/pool.ts";
import { cpuMsOfMachine } from "../rig/cgroup.ts";
import { type Cluster, setLeading } from "../rig/cluster.ts";
import { initPid } from "../rig/power.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { allReady, writeUnit } from "./site.ts";

// Ten small datasets replicate between m1 and m2 at the interval that init chooses, and m3 leads. The figures are those of whole
// machines, less their use before the services exist.

const names = Array.from({ length: 10 }, (_, index) => `data${index}.service`);
const RUNS_A_MINUTE = 6 * names.length;

const unit = (name: string): string => `[Service]
ExecStart=/bin/sh -c 'date >/srv/${name}/file; exec sleep infinity'
[X-Flotilla]
Data=/srv/${name}
DataStandby=yes
`;
const writer = "while sleep 3; do echo more | tee -a /srv/data*/file >/dev/null; done";

interface Usage {
  readonly cpuMs: number;
  readonly leaderCpuMs: number;
  readonly lines: number;
  readonly entries: number;
}

async function commitIndex({ directory }: Machine): Promise<number> {
  const socketPath = `/proc/${initPid(directory)}/root${LOCAL_SOCKET}`;
  const [response] = await once(get({ socketPath, path: "/metrics", agent: false }), "response");
  return Number(/^flotilla_raft_commit_index\S* (\d+)/m.exec(await text(response))?.[1]);
}

async function usagePerMinute(cluster: Cluster, seconds: number): Promise<Usage> {
  const { machines } = cluster.rig;
  const cpuMs = (): number[] => machines.map(({ directory }) => cpuMsOfMachine(initPid(directory)));
  const [index, since, before] = [await commitIndex(machines[2]!), Date.now() / 1000, cpuMs()];
  await sleep(seconds * 1000);
  const [first = 0, second = 0, leader = 0] = cpuMs().map((ms, at) => ms - before[at]!);
  const entries = (await commitIndex(machines[2]!)) - index;
  const range = [`--since=@${since}`, `--until=@${Math.floor(since + seconds)}`];
  const journals = await Promise.all(machines.map((machine) => machine.exec("journalctl", "-q", ...range)));
  const scale = 60 / seconds;
  const lines = journals.join("").split("\n").length - 1;
  return {
    cpuMs: (first + second) * scale,
    leaderCpuMs: leader * scale,
    lines: lines * scale,
    entries: entries * scale,
  };
}

export async function measureReplication(cluster: Cluster, { report }: Pick<Bed, "report">): Promise<void> {
  const [first, second, leader] = cluster.rig.machines as [Machine, Machine, Machine];
  await cluster.expect("machine", "drain", leader.name);
  if (await setLeading(cluster, leader, true)) await allReady(cluster);
  await sleep(5_000);
  const base = await usagePerMinute(cluster, 15);
  await cluster.expect("start", ...names.map((name) => writeUnit(cluster, name, unit(name))));
  for (const _ of ["full", "unchanged"])
    await Promise.all(names.map((name) => nextCopy(cluster, name, 120_000)));
  const idle = await usagePerMinute(cluster, 60);
  report("ten idle datasets: CPU of both machines", "% of a core", [(idle.cpuMs - base.cpuMs) / 600], 2);
  for (const machine of [first, second])
    await machine.exec("systemd-run", "--unit=writer", "sh", "-c", writer);
  await sleep(5_000);
  const changing = await usagePerMinute(cluster, 30);
  report("small change: CPU of both machines", "ms", [(changing.cpuMs - base.cpuMs) / RUNS_A_MINUTE], 300);
  for (const [state, { leaderCpuMs, lines, entries }] of Object.entries({ idle, changing })) {
    report(`ten ${state} datasets: CPU of the leader`, "% of a core", [
      (leaderCpuMs - base.leaderCpuMs) / 600,
    ]);
    report(`ten ${state} datasets: journal lines a minute`, "", [lines]);
    report(`ten ${state} datasets: Raft entries a minute`, "", [entries]);
  }
}

export const replication: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async (bed) => {
    const rig = await openRig({
      name: "bench-replication",
      machines: 3,
      packages: poolPackages,
      say: bed.say,
    });
    await measureReplication(await bootstrapWithPool(rig, "1G", 'pool_interval = "10s"\n'), bed);
    await rig.down();
  },
};
