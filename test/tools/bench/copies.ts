import { hasBtrfs, nextCopy } from "../../e2e/fixtures/local-disks.ts";
import { bootstrapWithPool } from "../../e2e/fixtures/pool.ts";
import { observe, type Visit } from "../demo/observing.ts";
import { bootstrapCluster, type Cluster, setLeading } from "../rig/cluster.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { figureOf } from "./figure.ts";
import { measurePoolCost, poolCostPackages } from "./pool-cost.ts";
import { allReady, until } from "./site.ts";

// Redis with Data= and DataStandby=yes alternates between m1 and m2. m3 leads, so that no figure includes an election.

const SERVICE = "db.service";
const DATA = "/srv/db-data";
const MOVE_MB = 500;
const LARGE_MB = 2048;
const AIM_MS = 2_000;
const COPY_MS_MAX = 300_000;

/** Rewrites 1 MB of the large file every second while the service runs. */
const churn = `while :; do dd if=/dev/urandom of=${DATA}/large bs=1M count=1 seek=$(shuf -i 1-${MOVE_MB - 1} -n 1) conv=notrunc,fsync; sleep 1; done`;

async function startService(cluster: Cluster): Promise<void> {
  await cluster.expect("machine", "drain", "m3");
  const settings = [
    "name=db",
    "mount=/srv",
    "local=yes",
    "standby=yes",
    "interval=5s",
    "failover_delay=0",
    "password=none",
  ];
  await cluster.expect("start", "redis.service.njk", ...settings.map((one) => `--set=${one}`));
}

/** Extends the large file with random data. */
async function growTo(cluster: Cluster, megabytes: number): Promise<void> {
  const script = `touch "$0"; head -c $((${megabytes} * 1048576 - $(stat -c %s "$0"))) /dev/urandom >>"$0"; sync "$0"`;
  await (await cluster.home(SERVICE)).exec("sh", "-ec", script, `${DATA}/large`);
}

/** A client that keeps writing. `downtime` returns the pause between its last write on one machine and its first on the other. */
function openClient({ rig: { machines } }: Cluster) {
  const visits: Visit[] = [];
  const find = { by: "knocking", addresses: machines.map(({ address }) => address) } as const;
  const assignment = { find, dataDirectory: DATA, machines: machines.map(({ machineId }) => machineId) };
  const { stop } = observe(assignment, (visit) => visits.push(visit));

  const writesTo = ({ name, address }: Machine) =>
    until(`Redis answers on ${name}`, () => visits.at(-1)?.host === address);

  const downtime = async (from: Machine, to: Machine, cause: () => Promise<unknown>) => {
    await writesTo(from);
    await cause();
    await writesTo(to);

    const last = visits.findLastIndex(({ host }) => host === from.address);
    return { fromMs: visits[last]!.at, toMs: visits[last + 1]!.at };
  };

  return { downtime, stop };
}

/** The journals of these machines during a pause, in milliseconds from its beginning. */
async function timeline(machines: readonly Machine[], fromMs: number, toMs: number): Promise<string> {
  const range = [`--since=@${fromMs / 1000}`, `--until=@${toMs / 1000}`];
  const journals = machines.map((machine) => machine.exec("journalctl", "-q", "-o", "short-unix", ...range));
  const lines = (await Promise.all(journals)).join("").trimEnd().split("\n").sort();

  return lines
    .map((line) => line.replace(/^[\d.]+/, (at) => (Number(at) * 1000 - fromMs).toFixed()))
    .join("\n");
}

async function measureFailovers(cluster: Cluster, megabytes: number, { runs, report, say, isInParts }: Bed) {
  await growTo(cluster, megabytes);
  const client = openClient(cluster);
  const downMs: number[] = [];

  for (let run = 1; run <= runs; run++) {
    if (await setLeading(cluster, cluster.rig.machines[2]!, true)) await allReady(cluster);
    const standby = await nextCopy(cluster, SERVICE, COPY_MS_MAX);
    const home = await cluster.home(SERVICE);
    const { fromMs, toMs } = await client.downtime(home, standby, home.vanish);
    const size = Number(await standby.exec("stat", "-c", "%s", `${DATA}/large`));
    if (size !== megabytes * 2 ** 20) throw new Error(`the standby has ${size} bytes of ${megabytes} MB`);

    downMs.push(toMs - fromMs);
    say(`failover ${run}/${runs} with ${megabytes} MB: ${downMs.at(-1)} ms`);
    if (isInParts) say(await timeline([standby, cluster.rig.machines[2]!], fromMs, toMs));
    await home.boot();
    await allReady(cluster);
  }

  await client.stop();
  report(`power cut with ${megabytes} MB, downtime`, "ms", downMs);
  return figureOf("", "ms", downMs).median;
}

async function measureMoves(cluster: Cluster, { runs, report, say, isInParts }: Bed): Promise<void> {
  await growTo(cluster, MOVE_MB);
  const client = openClient(cluster);
  const downMs: number[] = [];

  for (let run = 1; run <= runs; run++) {
    const home = await cluster.home(SERVICE);
    const lifetime = ["-p", `BindsTo=${SERVICE}`, "-p", `After=${SERVICE}`];
    await home.exec("systemd-run", "--collect", ...lifetime, "sh", "-c", churn);

    const standby = await nextCopy(cluster, SERVICE, COPY_MS_MAX);
    const move = () => cluster.expect("move", SERVICE, standby.name);
    const { fromMs, toMs } = await client.downtime(home, standby, move);
    downMs.push(toMs - fromMs);
    say(`move ${run}/${runs}: ${downMs.at(-1)} ms`);
    if (isInParts) say(await timeline(cluster.rig.machines, fromMs, toMs));
  }

  const { lost, overlaps } = await client.stop();
  if (lost > 0 || overlaps > 0) {
    throw new Error(`${lost} acknowledged writes lost, ${overlaps} overlapping writers`);
  }

  report(`planned move of ${MOVE_MB} MB under writes, downtime`, "ms", downMs, AIM_MS);
}

const onPool = (runs: number, measure: (cluster: Cluster, bed: Bed) => Promise<void>): Bench => ({
  runs,
  needsMachines: true,
  measure: async (bed) => {
    const { say } = bed;
    if (!hasBtrfs()) return say("SKIP copies: this kernel has no btrfs");

    const rig = await openRig({ name: "bench-copies", machines: 3, packages: poolCostPackages, say });

    // The leader then logs each of its steps.
    for (const machine of bed.isInParts ? rig.machines : []) {
      await machine.exec("systemctl", "set-environment", "FLOTILLAD_DEBUG=1");
    }

    await measure(await bootstrapWithPool(rig, `${3 * LARGE_MB}M`), bed);
    await rig.down();
  },
});

/** Failovers with little and with much data, and planned moves. */
export const copies = onPool(3, async (cluster, bed) => {
  await startService(cluster);
  const smallMs = await measureFailovers(cluster, 1, bed);
  await measureMoves(cluster, bed);

  const largeMs = await measureFailovers(cluster, LARGE_MB, bed);
  bed.report(`power cut, ${LARGE_MB} MB less 1 MB`, "ms", [largeMs - smallMs], AIM_MS);
});

/** Parts of `copies` and `dataset`, and the failover without a pool for comparison. */
export const copiesParts: Readonly<Record<string, Bench>> = {
  "copies-cost": onPool(3, (cluster, bed) => measurePoolCost(cluster.rig.machines[0]!, bed)),
  "copies-move": onPool(5, async (cluster, bed) => {
    await startService(cluster);
    await measureMoves(cluster, bed);
  }),
  "copies-restic": {
    runs: 3,
    needsMachines: true,
    measure: async (bed) => {
      const rig = await openRig({ name: "bench-copies", machines: 3, say: bed.say });
      const cluster = await bootstrapCluster(rig);
      await startService(cluster);
      await measureFailovers(cluster, MOVE_MB, bed);
      await rig.down();
    },
  },
};
