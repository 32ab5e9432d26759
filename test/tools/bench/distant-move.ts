import { nextCopy } from "../../e2e/fixtures/local-disks.ts";
import { bootstrapWithPool, poolPackages } from "../../e2e/fixtures/pool.ts";
import { type Cluster, setLeading } from "../rig/cluster.ts";
import { openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { allReady, destroy, writeUnit } from "./site.ts";
import { timeline } from "./timeline.ts";

// A service with a small dataset moves between m1 and m2, while m3 leads. All machines are 100 ms apart. The service records its
// stops and starts in its data.

const unit = (method: string): string => `[Service]
ExecStartPre=/bin/sh -c 'date +%%s%%3N >>/srv/${method}/times'
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'date +%%s%%3N >>/srv/${method}/times'
[X-Flotilla]
Data=/srv/${method}
DataStandby=${method}
${method === "restic" ? "DataInterval=30s" : ""}
`;

async function measureMoves(cluster: Cluster, method: string, bed: Bed): Promise<void> {
  const name = `${method}.service`;
  const downtimes: number[] = [];
  await cluster.expect("start", writeUnit(cluster, name, unit(method)));

  for (let run = 0; run < bed.runs; run++) {
    const target = await nextCopy(cluster, name, 180_000);
    await cluster.expect("move", name, target.name);

    const times = (await target.exec("cat", `/srv/${method}/times`)).trim().split("\n").map(Number);
    if (times.length !== 2 * run + 3) throw new Error(`${name} has lost a write, or was restarted`);

    const [stoppedAt = 0, startedAt = 0] = times.slice(-2);
    downtimes.push(startedAt - stoppedAt);
    if (bed.isInParts) bed.say(await timeline(cluster.rig.machines, stoppedAt, startedAt));
  }

  bed.report(`move at 100 ms, ${method}: downtime`, "ms", downtimes, 5_000);
  await destroy(cluster, [name]);
}

export const distantMove: Bench = {
  runs: 3,
  needsMachines: true,
  measure: async (bed) => {
    const packages = [...poolPackages, "restic"];
    const rig = await openRig({ name: "bench-distant-move", machines: 3, packages, say: bed.say });
    const cluster = await bootstrapWithPool(rig, "1G", 'pool_interval = "10s"\nlease.ttl_ms = 10000\n');
    await cluster.expect("machine", "drain", "m3");
    if (await setLeading(cluster, rig.machines[2]!, true)) await allReady(cluster);
    for (const { link } of rig.machines) link.shape({ roundTripMs: 100 });
    writeUnit(cluster, "restic.env", "RESTIC_PASSWORD=of-the-benchmark\n");
    for (const method of ["btrfs", "restic"]) await measureMoves(cluster, method, bed);
    await rig.down();
  },
};
