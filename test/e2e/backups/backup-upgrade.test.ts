import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../../src/template/settings.ts";
import { openDatabase } from "../fixtures/declared-postgresql.ts";

const db = await openDatabase(import.meta.url);
const { expect } = db;

const snapshots = async () =>
  JSON.parse(await expect("backup", "list", "db", "--json")).snapshots.map(({ id }) => id);

async function released(role) {
  const sets = ["name=db", "directory=/var/lib/db-data", "repository=/srv/nas/db"];
  const { name, earlier } = await renderArgument(`${role}.service`, sets, `hooks/postgresql-${role}.toml`);
  return db.write(name, (await earlier())[0]);
}

test("units of release 0.1.0 still work, are verified by replay, and are named as faulty", async () => {
  db.write("restic.env", "RESTIC_PASSWORD=of-the-test", "PGPORT=5433");
  await expect("submit", await released("restore"));
  await expect(
    "load",
    await db.render("mount=/var/lib", "archive=yes", "restore=yes"),
    await released("backup"),
  );
  await expect("backup", "init", "db");
  await expect("start", "db");

  await db.insert();
  await expect("backup", "run", "db");
  assert.match(await expect("backup", "verify", "db"), "replayed the WAL");
  assert.match((await db.ctl(["list-units"])).stderr, "backup upgrade db-backup.service");
  assert.match(
    (await db.refused("backup", "restore", "db", "-y", "--time=2001-01-01 00:00Z")).stderr,
    "does not support point-in-time recovery",
  );
});

test("after backup upgrade a planned move loses nothing", async () => {
  await expect("backup", "upgrade", "--yes");
  assert.is(await db.count(), "1");
  assert.equal(JSON.parse(await expect("backup", "upgrade", "--dry-run", "--json")), []);
  await db.expectLosslessMove();
});

test("the service changes to Data= with its data and snapshots", async () => {
  const [rows, before] = [await db.insert(), await snapshots()];
  await expect("stop", "db");
  await expect("destroy", "db-backup", "db-restore");
  await expect("start", "--replace", await db.render("mount=/var/lib", "backup=/srv/nas/db"));
  assert.is(await db.count(), rows);
  await expect("backup", "run", "db");
  assert.equal((await snapshots()).slice(0, before.length), before);
});

test.run();
