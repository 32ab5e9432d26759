import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formats } from "../../../src/core/format.ts";
import { latest } from "../../released/release.ts";
import { type Counting, count } from "../../tools/demo/counter.ts";
import { knockEverywhere } from "../../tools/demo/find-redis.ts";
import { openRedis } from "../../tools/demo/redis.ts";
import { stores } from "../../tools/demo/store.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { currentVersion } from "../../tools/rig/release.ts";
import { deployDependentUnits, observeDependentUnits } from "../fixtures/dependent-units.ts";
import { openFormerRelease, root, stateLossLimit } from "../fixtures/former-release.ts";
import { startOf } from "../fixtures/scene.ts";
import { createVolumeImage } from "../fixtures/volume-image.ts";

// The latest release, built from git, runs services on shared storage, a local disk and a volume, and one with Data=.
// It is upgraded under writes.

const former = await openFormerRelease(import.meta.url);
const { rig, release, operator, old, current, upgrade, write, clusterFile, cluster } = former;

const [shared, local, onVolume, declared] = [
  "app-redis.service",
  "local.service",
  "db.service",
  "notes.service",
];

const processes = () =>
  Promise.all(
    [shared, local, onVolume, declared].map(async (unit) => startOf(await cluster.home(unit), unit)),
  );

const writers: Counting[] = [];

function startWriter(port: number): void {
  const open = (host: string) => openRedis(host, port);
  writers.push(
    count(
      knockEverywhere(
        rig.machines.map(({ address }) => address),
        port,
      ),
      () => {},
      { ...stores.redis, open },
    ),
  );
}

async function expectNoLoss(): Promise<void> {
  assert.is(writers.length, 2);

  for (const { visits, lost } of writers) {
    const before = visits();
    await waitUntil(60_000, "writes are acknowledged", () => visits() > before + 20);
    assert.is(lost(), 0);
  }
}

test.after(() => {
  for (const writer of writers) writer.stop();
});

test(`${latest.commit} runs the services`, async () => {
  await old("bootstrap", clusterFile, "--yes");
  await old("load", `${release}/units/mnt-data.mount`);
  await old("start", `${release}/units/${shared}`);

  write("restic.env", "RESTIC_PASSWORD=of-the-test");

  const render = (template: string, ...settings: string[]) =>
    old("render", template, ...settings.map((each) => `--set=${each}`), "-o", operator);

  await render("redis.service", "name=local", "port=6380", "mount=/var/lib", "local=yes", "restore=yes");
  for (const template of ["restore.service", "backup.service"]) {
    await render(template, "name=local", "directory=/var/lib/local-data", "repository=/srv/nas/backups");
  }

  await old("submit", `${operator}/local-restore.service`);
  await old("load", `${operator}/${local}`, `${operator}/local-backup.service`);
  await old("backup", "init", local);
  await old("start", local);

  createVolumeImage(`${rig.storage.directory}/volumes/db.img`);
  await old(
    "submit",
    write(
      "mnt-db.mount",
      "[Mount]\nWhat=/run/flotilla-volumes/db\nType=ext4\n[X-Flotilla]\nDriver=loop\nVolume=db",
    ),
  );

  await old(
    "start",
    write(onVolume, "[Unit]\nRequiresMountsFor=/mnt/db\n[Service]\nExecStart=/bin/sleep infinity"),
  );

  await old(
    "start",
    write(
      declared,
      "[Service]\nStateDirectory=notes drafts\nExecStart=/bin/sh -c 'while date >>/var/lib/notes/log; do sleep 1; done'",
      "[X-Flotilla]\nData=/var/lib/drafts\nData=/var/lib/notes\nDataBackup=/srv/nas/notes\nDataInterval=8s",
    ),
  );

  await deployDependentUnits(former);
  for (const port of [6379, 6380]) startWriter(port);
  await expectNoLoss();
});

test("a dry run names the services that will behave differently", async () => {
  const original = readFileSync(clusterFile, "utf8");
  stateLossLimit(clusterFile);
  const { warnings } = JSON.parse(await current("bootstrap", clusterFile, "--dry-run", "--json"));
  writeFileSync(clusterFile, original);

  const about = (unit: string) =>
    warnings
      .filter((one) => one.unit === unit)
      .map(({ message }) => message)
      .join();
  assert.match(about(local), "until it has a password");
  assert.match(about(declared), "to keep its former limit, set MaxDataLoss=60s");
  assert.equal([about(shared), about(onVolume)], ["", ""]);
});

let upgradedMs = Number.POSITIVE_INFINITY;
let dependentUnits: Awaited<ReturnType<typeof observeDependentUnits>>;

test("the upgrade starts, stops and moves nothing, and loses no write", async () => {
  dependentUnits = await observeDependentUnits(rig);
  const before = await processes();
  const listFiles = () => old("list-unit-files", "*", "flotilla-*", "--fields=unit,hash,dstate,target");
  const files = await listFiles();
  assert.match(files, `flotilla-backup@${declared}`);

  await upgrade();
  await waitUntil(
    30_000,
    "the newest format is in force",
    async () => (await cluster.client().call("GET /v1/version")).formats.inForce === formats.max,
  );

  const { members } = await cluster.client().call("GET /v1/members");
  assert.equal(
    members.map(({ version }) => version),
    Array(3).fill(currentVersion),
  );
  await expectNoLoss();
  assert.equal(await processes(), before);
  assert.equal(await observeDependentUnits(rig), dependentUnits);
  assert.is(await listFiles(), files);
  upgradedMs = Date.now();
});

test("bootstrap's connection test leaves no complaint in the journal", async () => {
  await current("bootstrap", clusterFile);

  for (const machine of rig.machines) {
    const id = await machine.exec("systemctl", "show", "--value", "-p", "InvocationID", "flotillad");
    const journal = await machine.exec("journalctl", `_SYSTEMD_INVOCATION_ID=${id.trim()}`);
    assert.not.match(journal, "rejected a peer");
  }
});

test("the old client saves a snapshot of the new format, and the datasets are still known", async () => {
  await old("snapshot", "save", `${operator}/snapshot`);
  assert.match(await current("snapshot", "show", `${operator}/snapshot`), local);

  const datasets = await current("data", "list");
  assert.match(datasets, /local\.service\s+in-use\s+newest.*\/var\/lib\/local-data/);
  assert.match(datasets, /notes\.service\s+in-use\s+newest.*\/var\/lib\/drafts\.dataset/);
});

test("an unchanged start leaves the service alone", async () => {
  const before = await processes();
  await current("start", `${root}units/${shared}`);
  await current("start", `${operator}/${declared}`);
  assert.equal(await processes(), before);
});

test("the service with Data= is still backed up on its schedule", async () => {
  await waitUntil(60_000, "a backup that began after the upgrade", async () => {
    const { backup } = await cluster.unit(declared);
    return Date.parse(backup?.at ?? "") > upgradedMs;
  });
  assert.match(await current("backup", "verify", declared), "passed verification");
});

test("both of its directories are saved, without a backup upgrade", async () => {
  await (await cluster.home(declared)).exec("sh", "-c", "echo kept >/var/lib/drafts/f");
  assert.match(await current("backup", "upgrade", declared, "--yes"), /^$|No backup or restore unit needs/);

  await current("backup", "run", declared);
  assert.match(await current("backup", "verify", declared), "restored 2 files");
  assert.is(await (await cluster.home(declared)).exec("cat", "/var/lib/drafts/f"), "kept\n");
});

test("the units that others name are still as they were", async () => {
  assert.equal(await observeDependentUnits(rig), dependentUnits);
});

test("the old client moves the old units without loss", async () => {
  for (const unit of [local, onVolume]) {
    const from = await cluster.home(unit);
    await old("move", unit);
    assert.is.not(await cluster.home(unit), from);
  }

  await expectNoLoss();
});

test("the service on shared storage fails over without loss", async () => {
  const machine = await cluster.home(shared);
  if ((await cluster.home(local)) === machine) await current("move", local);
  await machine.kill();
  await expectNoLoss();
});

test.run();
