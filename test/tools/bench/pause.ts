import { readFileSync } from "node:fs";
import { hasBtrfs } from "../../e2e/fixtures/local-disks.ts";
import { bootstrapWithPool, poolPackages } from "../../e2e/fixtures/pool.ts";
import { bootstrapCluster, type Cluster } from "../rig/cluster.ts";
import { openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { until, writeUnit } from "./site.ts";

// The worst case for a snapshot: SQLite with a rollback journal changes its main file in every transaction.

const writer = readFileSync(new URL("../../e2e/fixtures/busy-writer.py", import.meta.url), "utf8");
const SIZES_MB = [20, 300];

async function measurePauses(cluster: Cluster, place: string, megabytes: number, { runs, report }: Bed) {
  const name = `db${megabytes}`;
  writeUnit(cluster, "restic.env", "RESTIC_PASSWORD=p\n");
  writeUnit(cluster, "writer.py", writer);

  const lines = [
    ...["[Service]", `StateDirectory=${name}`],
    `ExecStart=/usr/bin/python3 %t/flotilla-files/%n/writer.py delete /var/lib/${name} ${megabytes}`,
    ...[
      "[X-Flotilla]",
      "File=writer.py",
      `Data=/var/lib/${name}`,
      `DataBackup=/srv/nas/${name}`,
      "DataInterval=1h",
    ],
  ];

  await cluster.expect("start", writeUnit(cluster, `${name}.service`, `${lines.join("\n")}\n`));
  const machine = await cluster.home(`${name}.service`);
  const journal = (unit: string) => machine.exec("journalctl", "-q", "-o", "cat", "-u", unit);
  await until("the database is filled", async () => /^ready$/m.test(await journal(`${name}.service`)));
  for (let run = 0; run < runs; run++) await cluster.expect("backup", "run", name);

  const pauses = [
    ...(await journal(`flotilla-backup@${name}.service`)).matchAll(/^paused \S+ for (\d+) ms$/gm),
  ];

  report(
    `${megabytes} MB ${place}`,
    "ms",
    pauses.slice(-runs).map(([, ms]) => Number(ms)),
  );

  await cluster.expect("destroy", name);
}

/** How long a backup pauses a service with a busy SQLite database. */
export const pause: Bench = {
  runs: 3,
  needsMachines: true,
  measure: async (bed) => {
    for (const hasPool of hasBtrfs() ? [false, true] : [false]) {
      const packages = [...poolPackages, "python3"];
      const rig = await openRig({ name: "bench-pause", machines: 1, packages, say: bed.say });
      const cluster = await (hasPool ? bootstrapWithPool(rig, "2G") : bootstrapCluster(rig));

      for (const size of SIZES_MB) {
        await measurePauses(cluster, hasPool ? "in the pool" : "with a mirror", size, bed);
      }

      await rig.down();
    }
  },
};
