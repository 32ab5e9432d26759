import { rmSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openDatabase } from "../fixtures/declared-postgresql.ts";
import { addBtrfsDisks, hasBtrfs } from "../fixtures/local-disks.ts";

skipFileIf(hasBtrfs() ? undefined : "the kernel has no btrfs");

// Debian 13 has restic 0.18 and PostgreSQL 17. declared-standby.test.ts has 0.14 and 15.
const db = await openDatabase(import.meta.url, ["btrfs-progs"], { releases: ["trixie"] });
await addBtrfsDisks(db.rig);
const { expect } = db;

const hasReplica = () =>
  waitUntil(120_000, "the first replication", async () => Boolean((await db.unit("db.service")).backup?.at));

async function destroyAndDeleteData() {
  await expect("destroy", "db");
  await expect("data", "delete", "db.service", "--yes");
}

for (const [method, mount] of [
  ["btrfs", "/srv/local"],
  ["restic", "/var/lib"],
]) {
  const render = () =>
    db.render(`mount=${mount}`, "standby=yes", `backup=/srv/nas/backups/${method}`, "interval=1h");

  test(`${method}: one command gives PostgreSQL a standby and backups`, async () => {
    await expect("start", await render());
    await hasReplica();

    assert.is(
      (await expect("cat", "flotilla-backup@db.service")).includes("btrfs-copy.sh"),
      method === "btrfs",
    );
    await expect("backup", "run", "db");
    assert.is((await expect("list-units", "--no-legend", "--fields=unit")).trim(), "db.service");
    assert.match(await expect("status", "db"), /by flotilla-backup@.*by flotilla-archive@/s);
    assert.match(await expect("backup", "verify", "db"), "replayed the WAL");
    assert.match(await expect("backup", "verify", "db", "--standby"), "3 databases");
  });

  test(`${method}: the repository restores a point in time, and replication continues`, async () => {
    const [early, time] = [await db.insert(), await db.sql("SELECT now()"), await db.insert()];
    await expect("backup", "restore", "db", "-y", "--time", time);
    assert.is(await db.count(), early);
    await db.expectLosslessMove();
  });

  test(`${method}: without any local data, the service starts from the repository`, async () => {
    const rows = await db.insert();
    await expect("backup", "run", "db");

    await destroyAndDeleteData();
    await expect("start", await render());
    assert.is(await db.count(), rows);
  });

  test(`${method}: a failover uses the replica, which is newer than the repository`, async () => {
    await hasReplica();
    await expect("backup", "run", "db");

    const [rows, home] = [await db.insert(), await db.home("db.service")];
    await expect("backup", "run", "db", "--standby");

    await home.kill();
    await waitUntil(90_000, "it answers elsewhere", async () => (await db.count().catch(() => "")) === rows);
    await home.boot();

    await waitUntil(
      60_000,
      "all machines are up",
      async () => !/lost|suspect/.test(await expect("list-machines").catch(() => "lost")),
    );

    await destroyAndDeleteData();
  });
}

test("without a repository, standby=yes needs no secret file", async () => {
  rmSync(`${db.rig.directory}/units/restic.env`);
  await expect("start", await db.render("mount=/var/lib", "standby=yes", "interval=20s"));

  await hasReplica();
  await db.expectLosslessMove();
});

test.run();
