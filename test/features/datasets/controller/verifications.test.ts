import { test } from "uvu";
import * as assert from "uvu/assert";
import { decideVerification } from "../../../../src/features/datasets/decisions/replication.ts";
import type { BackupOperation } from "../../../../src/features/datasets/scripts/backup-commands.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { leading } from "../../../core/leader/leading.ts";
import { database, saver, unit } from "../decisions/database.ts";

const TENTH_MS = 600_000;
const snapshots = JSON.stringify([{ short_id: "1234abcd", time: "2026-01-01T00:00:00Z" }]);

/** A cluster of one machine whose services are saved, and verified every 100 minutes; `verify` does it. */
async function verifying(verify: (deed: BackupOperation) => Promise<string>, names = ["app"]) {
  const cluster = await leading("m1");
  const asked: BackupOperation[] = [];
  cluster.backup = async (_machine, _by, deed) => {
    if (deed.do === "list") return snapshots;
    asked.push(deed);
    return verify(deed);
  };

  for (const name of names) {
    const [unit, by] = [`${name}.service`, `${name}-backup.service`];
    await cluster.start({ [unit]: "[Service]\nExecStart=/bin/app\n" });

    const options = `[X-Flotilla]\nBackup=${unit}\nBackupVerify=100min\n`;
    const text = `[Service]\nType=oneshot\nExecStart=/bin/save\n${options}`;
    await cluster.requests.submit([{ name: by, text }], { desired: "loaded", replace: false }, by);
    await cluster.pass(500);
    cluster.machines["m1"]?.become(by, "inactive", { startedAtMs: cluster.clock.wall(), isGood: true });
    await cluster.pass(100);
  }

  const events = () =>
    cluster.replica.state.events.map(({ kind }) => kind).filter((kind) => kind.startsWith("backup"));

  const seen = (name = "app") => cluster.replica.state.backups.get(`${name}.service`)?.verification;
  return { ...cluster, asked, events, seen };
}

test("the first one is due after a tenth of the time, the next one after all of it", async () => {
  const { pass, asked, seen } = await verifying(async () => "snapshot 1234abcd is good\n");
  await pass(TENTH_MS - 60_000);
  assert.is(asked.length, 0);

  await pass(60_000);
  assert.is(asked.length, 1);
  assert.equal([seen()?.problem, seen()?.good?.snapshot], [null, "1234abcd"]);

  await pass(10 * TENTH_MS - 60_000);
  assert.is(asked.length, 1);

  await pass(120_000);
  assert.is(asked.length, 2);
});

test("one is due at once after a move that has returned, and not after one that succeeded", async () => {
  const db = await database({ backupOptions: "BackupVerify=7d\n" });
  const isDue = () => decideVerification(db.leader.situation(), saver, new Set()).task !== undefined;
  await db.move("m2");
  assert.equal([db.home(unit), isDue()], ["m2", false]);

  const { link, become } = db.machines["m3"];
  const { start } = link;
  link.start = async (name) => (name === unit ? (become(name, "failed") ?? "failed") : start(name));
  link.markData = async () => "unmarked";
  db.machines["m2"].link.markData = async () => "kept";
  await db.move("m3");
  await db.pass(30_000);
  assert.equal([db.home(unit), isDue()], ["m2", true]);
  db.leader.end();
});

test("a failure is told once, and tried again sooner", async () => {
  let isDamaged = true;
  const { pass, asked, events, seen } = await verifying(async () => {
    if (isDamaged) throw new FlotillaError("backup-damaged", "it is damaged", { cause: new Error("secret") });
    return "";
  });

  await pass(2 * TENTH_MS + 60_000);
  assert.is(asked.length, 2);
  assert.is(seen()?.problem, "it is damaged");
  assert.equal(events(), ["backup-unproven"]);

  isDamaged = false;
  await pass(TENTH_MS);
  assert.equal(events(), ["backup-unproven", "backup-proven"]);
});

test("what says nothing about the backup is no failure, and goes on as the same attempt", async () => {
  let isAway = true;
  const { pass, asked, events, seen } = await verifying(async () => {
    if (isAway) throw new FlotillaError("machine-silent", "nothing was heard");
    return "snapshot 0000ffff is good\n";
  });

  await pass(TENTH_MS);
  assert.equal([asked.length, seen(), events()], [1, undefined, []]);

  isAway = false;
  await pass(120_000);
  assert.equal(asked[1], asked[0]);
  assert.is(seen()?.good?.snapshot, "0000ffff", "the one that the first try had restored");
});

test("one at a time on a machine", async () => {
  let [now, most] = [0, 0];
  let finish = () => {};
  const { pass, asked } = await verifying(async () => {
    most = Math.max(most, ++now);
    await new Promise<void>((resolve) => {
      finish = resolve;
    });

    now--;
    return "";
  }, ["app", "db"]);

  await pass(TENTH_MS + 600_000);
  assert.is(asked.length, 1);

  finish();
  await pass(120_000);
  assert.equal([asked.length, most], [2, 1]);
  finish();
});

test.run();
