import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_SOCKET } from "../../../src/api/client/endpoint.ts";
import { bootstrapWithPool, poolPackages } from "../../e2e/fixtures/pool.ts";
import { cpuMsOfMachine } from "../rig/cgroup.ts";
import { type Cluster, setLeading } from "../rig/cluster.ts";
import { initPid } from "../rig/power.ts";
import { waitUntil } from "../rig/process.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { allReady, writeUnit } from "./site.ts";

// Ten small datasets replicate from m1 to m2 at the interval that init chooses, and m3 leads. The figures are those of whole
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
  /** By machine. */
  readonly cpuMs: readonly number[];
  readonly lines: number;
  readonly entries: number;
}

async function commitIndex({ directory }: Machine): Promise<number> {
  const socketPath = `/proc/${initPid(directory)}/root${LOCAL_SOCKET}`;
  const [response] = await once(get({ socketPath, path: "/metrics", agent: false }), "response");
  return Number(/^flotilla_raft_commit_index\S* (\d+)/m.exec(await text(response))?.[1]);
}

async function usagePerMinute(cluster: Cluster): Promise<Usage> {
  const { machines } = cluster.rig;
  const cpuMs = (): number[] => machines.map(({ directory }) => cpuMsOfMachine(initPid(directory)));
  const [index, since, before] = [await commitIndex(machines[2]!), Date.now() / 1000, cpuMs()];
  await sleep(60_000);

  const usedMs = cpuMs().map((ms, at) => ms - before[at]!);
  const entries = (await commitIndex(machines[2]!)) - index;
  const range = [`--since=@${since}`, `--until=@${Math.floor(since + 60)}`];
  const journals = await Promise.all(machines.map((machine) => machine.exec("journalctl", "-q", ...range)));
  const lines = journals.join("").split("\n").length - 1;

  return { cpuMs: usedMs, lines, entries };
}

async function measureReplication(cluster: Cluster, { report }: Pick<Bed, "report">): Promise<void> {
  const [source, standby, leader] = cluster.rig.machines as [Machine, Machine, Machine];
  for (const { name } of [standby, leader]) await cluster.expect("machine", "drain", name);
  if (await setLeading(cluster, leader, true)) await allReady(cluster);
  await sleep(5_000);

  // The members log in to every machine once a minute.
  const base = await usagePerMinute(cluster);
  await cluster.expect("start", ...names.map((name) => writeUnit(cluster, name, unit(name))));
  await cluster.expect("machine", "undrain", standby.name);

  await waitUntil(180_000, "every dataset has a replica", async () => {
    // Frequent requests would starve the first transfers.
    await sleep(3_000);
    const { units } = await cluster.client(leader).units();
    return names.every((name) => units.find((one) => one.name === name)?.backup?.at);
  });

  await sleep(10_000);
  const idle = await usagePerMinute(cluster);
  await source.exec("systemd-run", "sh", "-c", writer);
  await sleep(5_000);

  const changing = await usagePerMinute(cluster);
  for (const [at, role] of ["source", "standby", "leader"].entries()) {
    const addedMs = ({ cpuMs }: Usage): number => cpuMs[at]! - base.cpuMs[at]!;
    const [idleAim, runAim] = role === "source" ? [2, 300] : [];
    report(`ten idle datasets: CPU of the ${role}`, "%", [addedMs(idle) / 600], idleAim);
    report(`one small change: CPU of the ${role}`, "ms", [addedMs(changing) / RUNS_A_MINUTE], runAim);
  }

  for (const [state, { lines, entries }] of Object.entries({ idle, changing })) {
    report(`ten ${state} datasets: journal lines a minute`, "", [lines - base.lines]);
    report(`ten ${state} datasets: Raft entries a minute`, "", [entries - base.entries]);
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

    await measureReplication(
      await bootstrapWithPool(rig, "1G", 'pool_interval = "10s"\nlease.ttl_ms = 8000\n'),
      bed,
    );
    await rig.down();
  },
};
