// What an operator does with disk snapshots in a provider's console.
import { setTimeout as sleep } from "node:timers/promises";
import { copyMachine, restoreDisk, snapshotDisk } from "../../rig/snapshots.ts";
import { engines } from "../engines.ts";
import { awaitBackup, judge } from "../judge.ts";
import type { Setup } from "../setup.ts";
import { repair } from "./faults.ts";
import { boot } from "./replication.ts";
import { type Step, victim } from "./step.ts";

/** A snapshot has only the root disk, and so the data must be in the pool. */
const fits = ({ hasPool, data }: Setup): boolean => hasPool === true && data === "copied";

export const providerSteps: readonly Step[] = [
  {
    name: "boot-copy",
    fits,
    run: async (turn) => {
      const { rig, operator, setup, leaseS, report, alerts } = turn.site;
      const original = victim(turn);
      const hasNewHostKey = turn.choice.isTrue(0.3);
      const copy = await copyMachine(rig, await snapshotDisk(original), { hasNewHostKey });

      operator.note(`# boot a snapshot of ${original.name} at ${copy.address}`);
      alerts.expectCopyAt(copy.address);
      await copy.boot();

      // The clients do not know this address.
      for (const endMs = Date.now() + 3 * leaseS * 1000; Date.now() < endMs; await sleep(500)) {
        const socket = await engines[setup.engine].open(copy.address).catch(() => undefined);
        socket?.destroy();
        if (socket) report("two_writers", `the copy of ${original.name} runs the database`);
      }

      await judge(turn.site).finally(copy.vanish);
    },
  },
  {
    name: "restore-disk",
    // The neighbours' writes are not copied before the restore.
    fits: (setup) => fits(setup) && !setup.hasNeighbours,
    run: async (turn) => {
      const { site } = turn;
      const machine = victim(turn);
      await repair(site);

      site.operator.note(`# take a snapshot of the disk of ${machine.name}`);
      const snapshot = await snapshotDisk(machine);
      await sleep(3_000);

      const consent = { kind: "restore", backupBeganMs: Date.now() } as const;
      await awaitBackup(site);

      const isPrimary = machine === site.database.primary();
      site.operator.note("# restore that snapshot");
      await restoreDisk(snapshot);
      await boot(site, machine);
      await site.operator.expect("bootstrap", "cluster.toml", "--yes");
      await judge(site, isPrimary ? { consent } : {});
    },
  },
];
