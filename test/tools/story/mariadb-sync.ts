import { randomUUID } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { standardLease } from "../../../src/core/lease/tolerance.ts";
import {
  currentCopies,
  describeSyncCluster,
  openSyncCluster,
  SYNC_LIMIT_MS,
  type SyncCluster,
  untilMirrored,
} from "../../e2e/fixtures/sync-cluster.ts";
import { type Audit, audit, longestPauseMs, untilWriting } from "../../e2e/fixtures/sync-writer.ts";
import type { Machine } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { mariadbPackages } from "./mariadb.ts";
import { headline, say, show, until } from "./telling.ts";

// MariaDB and its uploads on a synchronous volume, through two power cuts, a partition, a move and a restore.

const SERVICE = "shop.service";

const readOrders = (machine: Machine): Promise<string> =>
  machine.exec("bash", `/run/flotilla-files/${SERVICE}/shop.sh`, "list");

async function playOn(site: SyncCluster): Promise<Outcome> {
  const { cluster, workers } = site;
  const directory = `${cluster.rig.directory}/shop`;
  const run = (...args: string[]): Promise<string> => show(cluster, directory, ...args);

  const untilProtected = async (): Promise<void> => {
    await untilMirrored(site);
    await run("data", "list");
  };

  const step = async (
    title: string,
    act: (home: Machine) => unknown,
  ): Promise<Audit & { pauseS: string }> => {
    const home = await untilWriting(site);
    headline(title);

    const beganMs = Date.now();
    await act(home);

    const result = await audit(site, readOrders);
    const pauseS = (longestPauseMs(site, beganMs) / 1000).toFixed(1);
    const { name } = await untilWriting(site);

    say(
      `${home.name} to ${name}: no order for ${pauseS} s; ${result.lost.length} of ${result.acknowledged} are gone`,
    );
    return { ...result, pauseS };
  };

  const store = site.members[0]!;
  await store.exec(
    "systemd-run",
    "rclone",
    "serve",
    "restic",
    `--addr=${store.address}:8000`,
    "/srv/backups",
  );

  cpSync(new URL("mariadb-sync", import.meta.url), directory, { recursive: true });
  writeFileSync(`${directory}/restic.env`, `RESTIC_PASSWORD=${randomUUID()}\n`, { mode: 0o600 });
  say(readFileSync(`${directory}/${SERVICE}`, "utf8"));
  await run("apply", directory);
  await untilProtected();

  const first = await step("The primary loses its power, and stays off", (home) => home.vanish());
  headline("The copy is rebuilt on the third machine");
  await untilProtected();

  const second = await step("The new primary loses its power", (home) => home.vanish());
  if ((await cluster.ctl(["ready"])).code === 0) throw new Error("ready succeeds with one copy");

  headline("Both machines return");
  await Promise.all(workers.map((worker) => worker.boot()));
  await untilProtected();

  const partition = await step("The primary is cut off", async (home) => {
    home.partition();
    await until("another machine writes", async () => (await untilWriting(site)) !== home, SYNC_LIMIT_MS);
    home.heal();
  });

  await untilProtected();

  const move = await step("A move", async (home) => {
    await run("move", SERVICE);
    if ((await untilWriting(site)) === home) throw new Error("the service has not moved");
  });

  await untilProtected();

  const savedMs = Date.now();
  const backup = await step("A backup", () => run("backup", "run", SERVICE));
  const snapshot = JSON.parse(await cluster.expect("backup", "list", SERVICE, "--json")).snapshots.at(-1).id;
  const restoredMs = Date.now();

  const restore = await step("A restore", () =>
    run("backup", "restore", SERVICE, "--snapshot", snapshot, "--yes"),
  );
  if (restore.lost.length === 0) throw new Error("the restore did not return to the snapshot");

  await untilProtected();

  const outages = [first, second, partition];
  const lost = new Set(
    [
      ...[...outages, move, backup].flatMap((one) => one.lost),
      ...restore.lost.filter(({ atMs, processMs }) => atMs < savedMs || processMs > restoredMs),
    ].map(({ record }) => record),
  ).size;

  const [twoWriters, copies] = [restore.twoWriters.length, (await currentCopies(site)).length];
  return {
    isOk: lost === 0 && twoWriters === 0 && copies === 2,
    figures: `outage=${outages.map(({ pauseS }) => pauseS)} lost_writes=${lost} two_writers=${twoWriters} copies=${copies}`,
  };
}

export async function play(): Promise<Outcome> {
  const { ttlMs, graceMs } = standardLease;
  headline(
    `m1 to m3 have their own kernels, which are slow; the lease lasts ${ttlMs / 1000} s; m4 is the member`,
  );

  const name = process.env["FLOTILLA_RIG"] ?? "story";
  const site = await openSyncCluster({ name, packages: [...mariadbPackages, "rclone"], ttlMs, graceMs, say });
  try {
    return await playOn(site);
  } catch (error) {
    say(await describeSyncCluster(site));
    throw error;
  } finally {
    await site.cluster.rig.down();
  }
}
