import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { areAllReady } from "../../tools/rig/cluster.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { describeSyncCluster, openSyncCluster } from "../fixtures/sync-cluster.ts";
import { audit, untilWriting, WRITER, WRITER_DATA, writerUnit } from "../fixtures/sync-writer.ts";

// The life of a dataset on a synchronous volume. Story mariadb-sync has the failovers and backups.

skipFileIf(rigAvailable());
const site = await openSyncCluster({ name: "test-sync-volume" });
const { cluster, workers } = site;
test.after(() => cluster.rig.down());

const LIMIT_MS = 120_000;
const rows = async () => JSON.parse(await cluster.expect("data", "list", "--json"));

const untilVolume = (what, check) =>
  until(what, async () => check((await cluster.unit(WRITER))?.syncVolume ?? {}), LIMIT_MS);

const untilMirrored = () => untilVolume("two copies", ({ state }) => state === "mirrored");
const declare = (standby) => cluster.expect("start", "--replace", writerUnit(site, `DataStandby=${standby}`));

const secondary = async () => {
  const { machine } = (await rows()).find(({ role }) => role === "replica");
  return workers.find(({ address }) => address === machine.address);
};

async function expectNoLoss(sinceMs = 0) {
  await untilWriting(site, LIMIT_MS);
  const { lost, twoWriters } = await audit(site);
  assert.equal([lost.filter(({ atMs }) => atMs > sinceMs).length, twoWriters], [0, []]);
}

let hasFailed = false;

const step = (title, run) =>
  test(title, async () => {
    assert.not.ok(hasFailed, "an earlier step has failed");

    await run().catch(async (error) => {
      hasFailed = true;
      console.log(await describeSyncCluster(site));
      throw error;
    });
  });

step("existing data move in, and the volume grows for them", async () => {
  await declare("yes\nDataInterval=1h");
  const home = await untilWriting(site, LIMIT_MS);
  await cluster.expect("backup", "run", WRITER);
  await home.exec("fallocate", "-l", "420M", `${WRITER_DATA}/large`);

  const refused = await cluster.ctl(["start", "--replace", writerUnit(site, "DataStandby=sync 900G")]);
  assert.match(refused.stderr, /has room for .* needs 900G/);

  await declare("sync 512M");
  await untilMirrored();
  await expectNoLoss();
  assert.match(await home.exec("findmnt", "-no", "FSTYPE", WRITER_DATA), "xfs");
  assert.is(Number(await home.exec("stat", "-c", "%s", `${WRITER_DATA}/large`)), 420 * 2 ** 20);

  await home.exec("rm", `${WRITER_DATA}/large`);
  assert.match((await cluster.ctl(["backup", "run", WRITER])).stderr, "add DataBackup=");
  await cluster.expect("ready", home.name, "--unit", WRITER);
});

step("a move to a third machine keeps unsynced writes, and deletes the replaced copy", async () => {
  const [home, former] = [await untilWriting(site), await secondary()];
  const third = workers.find((machine) => machine !== home && machine !== former);
  await home.exec("sh", "-c", `echo kept >${WRITER_DATA}/unsynced`);
  await cluster.expect("move", WRITER, third.name);
  assert.is(await third.exec("cat", `${WRITER_DATA}/unsynced`), "kept\n");
  await expectNoLoss();

  await until(
    "the copy is deleted",
    async () => !(await former.exec("ls", "/var/lib/flotilla-copies")),
    LIMIT_MS,
  );
});

step("a copy whose files were deleted is reported, and a drain saves its data", async () => {
  const home = await untilWriting(site);
  await home.exec("sh", "-c", "rm -r /var/lib/flotilla-copies/*");

  const { code, stdout } = await cluster.ctl(["ready"]);
  assert.match(stdout, "has lost a copy of its volume");
  assert.is.not(code, 0);

  await untilVolume("the report", ({ problem }) => /were deleted/.test(problem));
  assert.match((await cluster.ctl(["cluster", "status"])).stdout, "drain this machine");

  await cluster.expect("machine", "drain", home.name);
  await untilVolume("two other copies", ({ state, problem }) => state === "mirrored" && !problem);
  await home.reboot();
  await until("every machine is ready", () => areAllReady(cluster), LIMIT_MS);
  await cluster.expect("machine", "undrain", home.name);
  await expectNoLoss();
});

step("a filling volume grows", async () => {
  const home = await untilWriting(site);
  const before = (await cluster.unit(WRITER)).syncVolume;

  const fill = (name, bytes) =>
    home.exec("fallocate", "-l", String(Math.round(bytes)), `${WRITER_DATA}/${name}`);

  await fill("first", 0.75 * before.bytes - before.usedBytes);

  const size = async () =>
    Number((await home.exec("df", "-B1", "--output=size", WRITER_DATA)).split("\n")[1]);

  await until("the file system has grown", async () => (await size()) > before.bytes, LIMIT_MS);
  await home.exec("rm", `${WRITER_DATA}/first`);
});

step("a destroyed service finds its data again, also after the cluster has forgotten them", async () => {
  await cluster.expect("destroy", WRITER);
  await cluster.expect("data", "forget", WRITER, "--yes");
  await declare("sync 512M");
  await expectNoLoss();
  await untilMirrored();
});

let consentMs = 0;

step("a stale copy is used only with consent, and the good one is kept", async () => {
  const [home, stale] = [await untilWriting(site), await secondary()];
  const staleMs = Date.now();
  stale.partition();
  await untilVolume("one copy", ({ state }) => state === "degraded");
  await untilWriting(site, LIMIT_MS);
  assert.is.not((await cluster.ctl(["ready", home.name, "--unit", WRITER])).code, 0);

  await home.vanish();
  stale.heal();
  await untilVolume("the wait", ({ problem }) => /lacks the writes since/.test(problem));
  assert.match(await cluster.expect("why", WRITER), "good copy only on");

  consentMs = Date.now();
  await cluster.expect("data", "accept-loss", WRITER, "--yes");
  await home.boot();

  const { lost } = await audit(site);
  assert.ok(lost.length > 0 && lost.every(({ atMs }) => atMs >= staleMs && atMs < consentMs));

  const isKept = ({ role, machine, path }) =>
    role === "set-aside" && machine.address === home.address && path.endsWith(".img");

  await until("the copy is listed", async () => (await rows()).some(isKept), LIMIT_MS);
});

step("the data move out, and the volume can be deleted", async () => {
  await declare("yes\nDataInterval=1h");
  await expectNoLoss(consentMs);

  const home = await untilWriting(site);
  assert.match(await home.exec("findmnt", "-no", "FSTYPE", WRITER_DATA), "ext4");

  for (const worker of workers) {
    await until("DRBD is down", async () => !/cs:/.test(await worker.exec("cat", "/proc/drbd")), LIMIT_MS);
  }

  for (const { machine, path } of await rows()) {
    if (path?.endsWith(".img")) {
      await cluster.expect("data", "delete", WRITER, machine.address, path, "--yes");
    }
  }

  for (const worker of workers) assert.is(await worker.exec("ls", "/var/lib/flotilla-copies"), "");
  await cluster.expect("move", WRITER);
  await expectNoLoss(consentMs);
});

test.run();
