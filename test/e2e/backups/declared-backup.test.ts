import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openDatabase } from "../fixtures/declared-postgresql.ts";

const db = await openDatabase(import.meta.url);
const { expect } = db;

test("no repository is created on a machine's own disk", async () => {
  const { stderr } = await db.refused("start", await db.render("mount=/var/lib", "backup=/srv/unmounted/db"));
  assert.match(stderr, "not on a mounted file system");
});

test("one command starts PostgreSQL with backups, and listings show one service", async () => {
  await expect("start", "--replace", await db.render("mount=/var/lib", "backup=/srv/nas/backups/db"));
  await waitUntil(40_000, "the first backup", async () => Boolean((await db.unit("db.service")).backup?.at));
  assert.is((await expect("list-units", "--no-legend", "--fields=unit")).trim(), "db.service");
  assert.match(await expect("backup", "verify", "db"), "replayed the WAL");
  assert.match(
    await expect("apply", "--dry-run", "--prune", `${db.rig.directory}/units`),
    /^(?!.*flotilla-)/s,
  );
});

test("a restore goes back to a point in time; a failed one changes nothing", async () => {
  const [early, time, late] = [await db.insert(), await db.sql("SELECT now()"), await db.insert()];
  const { stderr } = await db.refused("backup", "restore", "db", "-y", "--time=2001-01-01 00:00Z");
  assert.match(stderr, "is newer than 2001");

  await waitUntil(40_000, "it runs again", async () => (await db.count().catch(() => "")) === late);
  assert.match(await expect("backup", "restore", "db", "-y", "--time", time), " as of ");
  assert.is(await db.count(), early);
});

test("a planned move loses nothing", db.expectLosslessMove);

test("destroy and start find the data again", async () => {
  const rows = await db.insert();
  await expect("destroy", "db");
  await expect("start", `${db.rig.directory}/units/db.service`);
  assert.is(await db.count(), rows);
});

test("it fails over to its latest backup", db.expectFailover);

test.run();
