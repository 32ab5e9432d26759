import { readFileSync } from "node:fs";
import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { bootstrapWithPool } from "../../e2e/fixtures/pool.ts";
import { startLedger } from "../../e2e/fixtures/replica-set.ts";
import { openReader } from "../docs/reader.ts";
import { cpuMsOfMachine } from "../rig/cgroup.ts";
import { bootstrapCluster, type Cluster, openCluster, setLeading } from "../rig/cluster.ts";
import { command } from "../rig/command.ts";
import { initPid } from "../rig/power.ts";
import { waitUntil } from "../rig/process.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { figureOf } from "./figure.ts";
import { poolCostPackages } from "./pool-cost.ts";
import { allReady, writeUnit } from "./site.ts";

// PostgreSQL and uploads share a dataset without DataKind=, as in a Compose project, so every snapshot pauses the service.
// It alternates between m1 and m2. m3 leads, so that no figure includes an election.

const SERVICE = "shop.service";

/** The default of DataInterval=. The benchmark starts each snapshot itself, in order to measure it. */
const INTERVAL_MS = 60_000;
const LIMIT_MS = 900_000;

const script = readFileSync(new URL("./dataset.sh", import.meta.url), "utf8");

const unit = `[Service]
Type=notify
User=postgres
StateDirectory=shop
ExecStart=/bin/bash %t/flotilla-files/%n/dataset.sh serve
KillMode=mixed
KillSignal=SIGINT
TimeoutStartSec=infinity
[X-Flotilla]
File=dataset.sh:0644
Data=/var/lib/shop
DataStandby=yes
DataInterval=1h
FailoverDelay=0
`;

const transaction = `UPDATE pgbench_accounts SET abalance = abalance + 1
WHERE aid = (SELECT 1 + floor(random() * 100000 * count(*))::int FROM pgbench_branches);
INSERT INTO pgbench_history (delta) VALUES (1);`;

const figures = {
  pause: { name: "snapshot, longest pause", unit: "ms", aim: 500 },
  cpu: { name: "snapshot, CPU", unit: "ms", aim: 3_000 },
  sent: { name: "snapshot, sent", unit: "MB" },
  written: { name: "snapshot, written", unit: "MB" },
  move: { name: "move", unit: "ms", aimAboveEmpty: 2_000 },
  failover: { name: "failover without recovery", unit: "ms", aimAboveEmpty: 2_000 },
  recovery: { name: "PostgreSQL's recovery", unit: "ms" },
  load: { name: "load of the host", unit: "" },
};

type Round = Record<keyof typeof figures, number>;

/** Runs dataset.sh as a unit, because it can take longer than the rig allows a command. */
async function call(cluster: Cluster, ...words: string[]): Promise<void> {
  const machine = await cluster.home(SERVICE);
  const path = `/run/flotilla-files/${SERVICE}/dataset.sh`;
  await machine.exec(
    "systemd-run",
    "--unit=step",
    "--uid=postgres",
    "--remain-after-exit",
    "bash",
    path,
    ...words,
  );

  const state = async (): Promise<string> =>
    (await machine.exec("systemctl", "show", "-P", "SubState", "step")).trim();

  while ((await state()) === "running") await sleep(1_000);
  if ((await state()) !== "exited") {
    throw new Error(`${words[0]} failed:\n${await machine.exec("journalctl", "-n", "20", "-u", "step")}`);
  }

  await machine.exec("systemctl", "stop", "step");
}

/** Repeats the request while the standby is not available yet. */
const replicate = (cluster: Cluster): Promise<unknown> =>
  waitUntil(
    LIMIT_MS,
    "the standby has a snapshot",
    async () => (await cluster.ctl(["backup", "run", SERVICE])).code === 0,
  );

/** The counters of whole machines, which include the database and the members. */
async function usageOf(source: Machine, standby: Machine): Promise<Pick<Round, "cpu" | "sent" | "written">> {
  const sent = Number(await source.exec("cat", "/sys/class/net/host0/statistics/tx_bytes")) / 1e6;
  const sum = (of: (machine: Machine) => number): number => of(source) + of(standby);
  return { sent, cpu: sum(({ directory }) => cpuMsOfMachine(initPid(directory))), written: sum(writtenMb) };
}

function writtenMb({ directory }: Machine): number {
  const device = command("findmnt", "-no", "MAJ:MIN", "-T", `${directory}/upper`).trim();
  const sectors = readFileSync(`/sys/dev/block/${device}/stat`, "utf8").trim().split(/\s+/)[6];
  return (Number(sectors) * 512) / 1e6;
}

/** From the start of PostgreSQL until it accepts connections. */
async function recoveryMsOn(machine: Machine): Promise<number> {
  const timeOf = async (event: string): Promise<number> =>
    Number(await machine.exec("systemctl", "show", "-P", `${event}TimestampMonotonic`, SERVICE)) / 1000;

  return (await timeOf("ActiveEnter")) - (await timeOf("ExecMainStart"));
}

/** A minute of transactions, a snapshot, a move, and a failover back. */
async function measureRound(cluster: Cluster): Promise<Round> {
  const [first, second, leader] = cluster.rig.machines as [Machine, Machine, Machine];
  if (await setLeading(cluster, leader, true)) await allReady(cluster);

  const home = await cluster.home(SERVICE);
  const standby = home === first ? second : first;
  await replicate(cluster);

  const ledger = startLedger([home, standby], { statements: transaction, periodMs: 50 });

  const pauseOf = async (writer: Machine, cause: () => Promise<unknown>): Promise<number> => {
    const sinceMs = Date.now();
    await cause();

    if ((await ledger.untilWriting(LIMIT_MS)) !== writer) {
      throw new Error(`PostgreSQL is not on ${writer.name}`);
    }

    return ledger.longestPause(sinceMs);
  };

  await sleep(INTERVAL_MS);
  const before = await usageOf(home, standby);
  const pause = await pauseOf(home, () => cluster.expect("backup", "run", SERVICE));
  const after = await usageOf(home, standby);
  const move = await pauseOf(standby, () => cluster.expect("move", SERVICE, standby.name));

  const replicatedMs = Date.now();
  await replicate(cluster);

  const outage = await pauseOf(home, standby.vanish);
  const recovery = await recoveryMsOn(home);
  const { lost, twoWriters } = await ledger.audit(replicatedMs);
  if (lost + twoWriters > 0) {
    throw new Error(`${lost} replicated commits lost, ${twoWriters} overlapping writers`);
  }

  await standby.boot();
  await ledger.stop();
  await allReady(cluster);

  return {
    pause,
    cpu: after.cpu - before.cpu,
    sent: after.sent - before.sent,
    written: after.written - before.written,
    move,
    failover: outage - recovery,
    recovery,
    load: loadavg()[0]!,
  };
}

async function measure(sizesGb: readonly number[], bed: Bed): Promise<void> {
  const { runs, report, say } = bed;
  const rig = await openRig({
    name: "bench-dataset",
    machines: 3,
    diskGb: 64,
    packages: poolCostPackages,
    say,
  });

  const init =
    "flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes --json 2>/dev/null";
  const { pool } = JSON.parse(await (await openReader(rig)).run({ at: "init", text: init }));
  say(pool.size ? `init chose a pool of ${pool.size}` : `init chose no pool: ${pool.reason}`);
  await (pool.size ? bootstrapWithPool(rig, pool.size) : bootstrapCluster(rig));

  const cluster = openCluster(rig, LIMIT_MS);
  await cluster.expect("machine", "drain", "m3");
  writeUnit(cluster, "dataset.sh", script);
  await cluster.expect("start", writeUnit(cluster, SERVICE, unit));

  const emptyMedians = new Map<string, number>();
  for (const size of [0, ...sizesGb]) {
    const title = size === 0 ? "empty" : `${size} GB`;
    say(`${title}: filling the dataset`);
    await call(cluster, "fill", String(size));

    const rounds: Round[] = [];
    while (rounds.length < runs) {
      rounds.push(await measureRound(cluster));
      say(`${title}, ${rounds.length}/${runs}: ${JSON.stringify(rounds.at(-1))}`);
    }

    await call(cluster, "check");
    for (const [key, figure] of Object.entries(figures)) {
      const values = rounds.map((round) => round[key as keyof Round]);
      if (size === 0) emptyMedians.set(key, figureOf("", "", values).median);

      const aim =
        "aimAboveEmpty" in figure
          ? emptyMedians.get(key)! + figure.aimAboveEmpty
          : "aim" in figure
            ? figure.aim
            : undefined;

      report(`${title}: ${figure.name}`, figure.unit, values, size === 0 ? undefined : aim);
    }
  }

  await rig.down();
}

/** The cost of the storage that init chooses, with an empty database and at these sizes. */
export const dataset = (...sizesGb: number[]): Bench => ({
  runs: 3,
  needsMachines: true,
  measure: (bed) => measure(sizesGb, bed),
});
