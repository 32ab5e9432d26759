import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { describeSyncCluster, openSyncCluster, untilMirrored } from "../fixtures/sync-cluster.ts";
import {
  acknowledgements,
  audit,
  untilGrown,
  untilWriting,
  WRITER,
  WRITER_DATA,
  writerUnit,
} from "../fixtures/sync-writer.ts";

// How a synchronous volume takes space, and gives it back.

skipFileIf(rigAvailable());
const site = await openSyncCluster({ name: "test-sync-sizes", ttlMs: 20_000 });
const { cluster, workers } = site;
const { directory } = cluster.rig;
test.after(() => cluster.rig.down());

const LIMIT_MS = 60_000;
const LARGE = `${WRITER_DATA}/large`;
const declare = (standby) => cluster.expect("start", "--replace", writerUnit(site, `DataStandby=${standby}`));
const sizeMib = async () => (await cluster.unit(WRITER)).syncVolume.bytes / 2 ** 20;

const copiesMib = async (machine) =>
  Number.parseInt(await machine.exec("sh", "-c", "du -smc /var/lib/flotilla-copies | tail -n 1"), 10);

const load = (home, mib) =>
  home.exec(
    "systemd-run",
    "--wait",
    "--pipe",
    "dd",
    "if=/dev/zero",
    `of=${LARGE}`,
    "bs=1M",
    `count=${mib}`,
    "conv=fsync",
  );

function apply(size) {
  mkdirSync(`${directory}/units`, { recursive: true });
  writerUnit(site, `DataStandby=sync ${size}`);

  for (const file of [WRITER, "sync-writer.pl"]) {
    copyFileSync(`${directory}/${file}`, `${directory}/units/${file}`);
  }

  return cluster.ctl(["apply", `${directory}/units`]);
}

let restoredMs = 0;

const step = (title, run) =>
  test(title, async () => {
    try {
      await run(await untilWriting(site, LIMIT_MS));
      const { lost, twoWriters } = await audit(site);
      assert.equal([lost.filter(({ atMs }) => atMs > restoredMs), twoWriters], [[], []]);
    } catch (error) {
      console.log(await describeSyncCluster(site));
      throw error;
    }
  });

await declare("sync 512M");
await untilMirrored(site);

step("a load of twice the volume's size succeeds at full speed", async (home) => {
  await load(home, 1024).finally(() => home.exec("rm", LARGE));
});

step("an impossible size changes nothing, and a larger one restarts nothing", async (home) => {
  const [before, { processMs }] = [await sizeMib(), acknowledgements(site).at(-1)];
  assert.match((await apply("900G")).stderr, /cannot grow to 900G: machine .* has room for/);
  assert.is(await sizeMib(), before);

  const { code, stdout, stderr } = await apply(`${before + 64}M`);
  assert.is(code, 0, stderr);
  assert.match(stdout, "needs no restart");

  await untilGrown(home, before + 64, LIMIT_MS);
  await untilWriting(site);
  assert.is(acknowledgements(site).at(-1).processMs, processMs);
});

step("moving the data out and in recovers the space", async (home) => {
  assert.match((await apply("512M")).stderr, "to recover space");
  await declare("yes");
  await declare("sync 512M");
  await untilMirrored(site);

  for (const { role, machine, path } of JSON.parse(await cluster.expect("data", "list", "--json"))) {
    if (role === "set-aside" && path.endsWith(".img")) {
      await cluster.expect("data", "delete", WRITER, machine.address, path, "--yes");
    }
  }

  assert.ok((await copiesMib(home)) < 600);
});

step("a secondary without room is replaced, and the volume grows during the rebuild", async (home) => {
  const full = (await untilMirrored(site)).find((machine) => machine !== home);
  const third = workers.find((machine) => machine !== home && machine !== full);
  const before = await sizeMib();
  await full.exec("sh", "-c", "fallocate -l $(($(stat -fc '%a * %S' /) - 200000000)) /filler");

  const limitRebuild = (rate) =>
    third.exec("drbdsetup", "disk-options", "200", `--c-max-rate=${rate}`).then(
      () => true,
      () => false,
    );

  await declare(`sync ${before + 64}M`);
  await until("the third machine has a copy", () => limitRebuild("1M"), LIMIT_MS);

  await until(
    "the rebuild has begun",
    async () => /SyncSource/.test(await home.exec("cat", "/proc/drbd")),
    LIMIT_MS,
  );

  await declare(`sync ${before + 128}M`);
  await untilGrown(home, before + 128, LIMIT_MS).finally(() => limitRebuild("400M"));
  assert.ok((await untilMirrored(site)).includes(third));
  await full.exec("rm", "/filler");
});

step("a failover only mounts the directories", async (home) => {
  await home.vanish();
  const next = await untilWriting(site, LIMIT_MS);
  await next.exec("test", "-s", `/run/flotilla-restore/flotilla-restore@${WRITER}.mounted`);
  await home.boot();
  await untilMirrored(site);
});

step("a restore takes room for one more copy of the data, and gives it back", async (home) => {
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=test\n", { mode: 0o600 });

  // Not written, because a burst would make the volume grow.
  await home.exec("sh", "-c", `fallocate -l 300M ${LARGE}`);
  await declare("sync 512M\nDataBackup=/dev/shm/backups\nDataInterval=1h");
  await cluster.expect("backup", "run", WRITER);

  const before = await sizeMib();
  await home.exec("sh", "-c", `echo kept >${WRITER_DATA}/later`);
  await cluster.expect("backup", "restore", WRITER, "--yes");
  restoredMs = Date.now();

  const kept = await home.exec("sh", "-c", `cat ${WRITER_DATA}.dataset.before-*${WRITER_DATA}/later`);
  assert.is(kept, "kept\n");
  assert.is(Number(await home.exec("stat", "-c", "%s", LARGE)), 300 * 2 ** 20);
  assert.ok((await sizeMib()) <= Math.max(before, 832));
});

step("a restore hook has room to add data", async (home) => {
  const hook = "DataHook=restore fallocate -l 250M unpacked";
  await declare(`sync 512M\nDataBackup=/dev/shm/backups\nDataInterval=1h\n${hook}`);
  await cluster.expect("backup", "restore", WRITER, "--yes");
  restoredMs = Date.now();
  assert.is(Number(await home.exec("stat", "-c", "%s", `${WRITER_DATA}/unpacked`)), 250 * 2 ** 20);
});

test.run();
