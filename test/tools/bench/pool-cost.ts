// What the pool costs a database: its commit rate there, and on the disk that holds the pool's file.

import "../../features.ts";
import { readFileSync } from "node:fs";
import { poolDirectory } from "../../../src/features/datasets/options/data.ts";
import { bootstrapWithPool, poolPackages } from "../../e2e/fixtures/pool.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";

export const poolCostPackages = [...poolPackages, "postgresql", "sqlite3"];

const script = readFileSync(new URL("./pool-cost.sh", import.meta.url), "utf8");

/** Measures in pairs, because a disk's speed varies. */
export async function measurePoolCost(machine: Machine, { runs, report }: Bed): Promise<void> {
  const ratesIn = async (parent: string) =>
    (await machine.exec("bash", "-c", script, "pool-cost", `${parent}/cost`)).trim().split("\n").map(Number);

  const pairs: { disk: number[]; pool: number[] }[] = [];
  for (let run = 0; run < runs; run++) {
    pairs.push({ disk: await ratesIn("/var/lib"), pool: await ratesIn(poolDirectory) });
  }

  for (const [index, name] of ["pgbench, 4 clients", "SQLite, 1 row per commit"].entries()) {
    const rates = pairs.map(({ disk, pool }) => ({ disk: disk[index]!, pool: pool[index]! }));
    report(
      `${name}: on the disk`,
      "commits/s",
      rates.map(({ disk }) => disk),
    );

    report(
      `${name}: in the pool`,
      "commits/s",
      rates.map(({ pool }) => pool),
    );

    report(
      `${name}: pool to disk`,
      "%",
      rates.map(({ disk, pool }) => (100 * pool) / disk),
    );
  }
}

export const poolCost: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async (bed) => {
    const rig = await openRig({ name: "bench-pool", machines: 1, packages: poolCostPackages, say: bed.say });
    await bootstrapWithPool(rig, "8G");
    await measurePoolCost(rig.machines[0]!, bed);
    await rig.down();
  },
};
