import { appendFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { requestDataDeletion } from "../../../src/features/datasets/commands/data.ts";
import { skipFileIf } from "../../needs.ts";
import { writeStoredFiles } from "../../released/removed-templates.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { addBtrfsDisks, hasBtrfs, nextCopy, shareCopyKey } from "../fixtures/local-disks.ts";
import { openScene } from "../fixtures/scene.ts";

// The rules of docs/concepts/data.md, checked by a client that records each acknowledged write.

skipFileIf(hasBtrfs() ? undefined : "this kernel has no btrfs (modprobe btrfs)");
const scene = await openScene(import.meta.url, "", ["btrfs-progs"]);
const { rig, expect } = scene;
const [service, timer] = ["app-redis.service", "app-redis-backup.timer"];
const data = "/srv/local/app-redis-data";
const directory = `${rig.directory}/units`;

const acknowledged: string[] = [];
const shell = async (machine: Machine, script: string) => (await machine.exec("sh", "-ec", script)).trim();
const refusal = async (...args: string[]) => (await scene.refused(...args)).stderr;

const untilEvent = (pattern: RegExp) =>
  waitUntil(60_000, `an event matches ${pattern}`, async () =>
    pattern.test((await scene.ctl(["events"])).stdout),
  );

const listed = async () => JSON.parse(await expect("data", "list", "--json"));

async function redis(command: string) {
  const home = await scene.home(service);
  await waitUntil(20_000, "redis answers", async () => (await shell(home, "redis-cli PING || :")) === "PONG");
  return shell(home, `redis-cli ${command}`);
}

async function write() {
  const id = `write-${acknowledged.length}`;
  assert.is(await redis(`SADD writes ${id}`), "1");

  acknowledged.push(id);
  return id;
}

async function lostWrites() {
  const present = (await redis("SMEMBERS writes")).split("\n");
  return acknowledged.filter((id) => !present.includes(id));
}

async function submit() {
  await expect("submit", `${directory}/app-redis-restore.service`, `${directory}/app-redis-backup.service`);
  await expect("start", `${directory}/${service}`, `${directory}/${timer}`);
}

test.before(async () => {
  await expect("lease", "--ttl=6000"); // A busy host must not cause a failover.
  await addBtrfsDisks(rig);
  await shareCopyKey(rig, directory, "restrict");

  const render = (template: string, ...sets: string[]) =>
    expect("render", template, ...sets.map((set) => `--set=${set}`), "-o", directory);

  await render("redis.service", "password=none", "mount=/srv/local", "local=yes", "restore=yes");
  writeStoredFiles(directory, "btrfs", { "BACKUP_KEEP=20": "BACKUP_KEEP=2" });
  await render("backup.timer", "every_s=3");
  appendFileSync(`${directory}/${service}`, "\n[X-Flotilla]\nMaxDataLoss=0\n");
  await submit();
});

test("a move loses nothing, and its former directory is deleted", async () => {
  const [home, standby] = [await scene.home(service), await nextCopy(scene, service)];
  await write();
  await expect("move", service, standby.address);
  assert.equal(await lostWrites(), []);

  const isClean = async () => (await shell(home, "ls /srv/local")) === "app-redis-data.copies";
  await waitUntil(30_000, "only snapshots are left", isClean);
});

test("destroy and resubmit lose nothing", async () => {
  await write();
  await expect("destroy", "app-redis*");

  const list = await expect("data", "list");
  await submit();
  assert.match(list, /app-redis.service\s+orphaned\s+newest\s.*-data\s+\d+ s\s+[1-9][\d.]*K?$/m, list);
  assert.equal(await lostWrites(), []);
});

test("a standby that cannot store snapshots is reported and replaced", async () => {
  const standby = await nextCopy(scene, service);
  await shell(standby, `chattr +i ${data}.copies`);
  await untilEvent(/replication of app-redis.service to .* failed; see/);
  assert.is.not((await nextCopy(scene, service, 60_000)).name, standby.name);
  await shell(standby, `chattr -i ${data}.copies`);
});

test("beyond MaxDataLoss= a failover needs consent, and the missing writes stay where the event says", async () => {
  const home = await scene.home(service);
  await expect("stop", timer);
  await expect("backup", "run", service);

  const unsaved = await write();
  await home.kill();
  await untilEvent(/flotillactl data accept-loss app-redis.service/);
  assert.equal(await scene.whereActive(service), []);
  assert.match(await refusal("data", "accept-loss", service), "nothing was changed");
  await expect("data", "accept-loss", service, "--yes");
  assert.equal(await lostWrites(), [unsaved]);

  await untilEvent(new RegExp(`may lack the last .* any missing writes are in ${data} on .*${home.address}`));
  await home.boot();
  await scene.untilWhole();
  await expect("move", service, home.address);
  await expect("backup", "run", service);

  const { path } = (await listed()).find(({ role }) => role === "set-aside");
  await shell(home, `grep -rq ${unsaved} ${path}`);
  await expect("data", "delete", service, home.address, path, "--yes");
  await shell(home, `test ! -e ${path}`);
});

test("only data delete makes a service start empty", async () => {
  const home = await scene.home(service);
  assert.match(await refusal("data", "delete", service, "--yes"), "still exists");

  for (const [path, code] of [
    [data, "dataset-in-use"],
    ["/srv/local/other", "directory-not-found"],
  ]) {
    const request = requestDataDeletion(scene.client(), service, { machine: home.machineId, path });
    assert.is(await request.catch((error) => error.code), code);
  }

  await expect("destroy", "app-redis*");
  await expect("data", "delete", service, "--yes");

  for (const machine of rig.machines) assert.is(await shell(machine, "ls /srv/local"), "");
  await submit();
  assert.equal(await lostWrites(), acknowledged);
});

test.run();
