import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openDatabase } from "../fixtures/declared-postgresql.ts";
import { addBtrfsDisks, hasBtrfs, nextCopy } from "../fixtures/local-disks.ts";

skipFileIf(hasBtrfs() ? undefined : "the kernel has no btrfs");
const db = await openDatabase(import.meta.url, ["btrfs-progs"]);
await addBtrfsDisks(db.rig);

for (const method of ["btrfs", "restic"]) {
  test(`one command gives PostgreSQL a standby with ${method}`, async () => {
    await db.expect(
      "start",
      "--replace",
      await db.render("mount=/srv/local", `standby=${method}`, "interval=20s"),
    );

    await nextCopy(db, "db.service", 60_000);
    assert.match(await db.expect("backup", "verify", "db"), "3 databases");
    await db.expectLosslessMove();
  });
}

test("systemctl reboot of the primary loses no write", async () => {
  await nextCopy(db, "db.service", 60_000);
  const [rows, from] = [await db.insert(), await db.home("db.service")];
  const boot = from.bootId();
  await from.exec("systemctl", "--no-block", "reboot");
  await waitUntil(120_000, "it boots again", () => ![boot, undefined].includes(from.bootId()));
  await from.waitUp();
  await db.untilWhole();
  await waitUntil(60_000, "it answers", async () => (await db.count().catch(() => "")) !== "");
  assert.is.not((await db.home("db.service")).name, from.name);
  assert.is(await db.count(), rows);
});

test("it fails over to its standby", async () => {
  await nextCopy(db, "db.service", 60_000);
  await db.expectFailover();
});

test.run();
