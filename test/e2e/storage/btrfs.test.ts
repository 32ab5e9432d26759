import { test } from "uvu";
import * as assert from "uvu/assert";
import { requestBackup } from "../../../src/features/datasets/commands/backup-requests.ts";
import { writeStoredFiles } from "../../released/removed-templates.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { addBtrfsDisks, hasBtrfs, nextCopy, shareCopyKey } from "../fixtures/local-disks.ts";
import { openScene } from "../fixtures/scene.ts";

// A btrfs standby with the stored units of the removed templates, on Debian 12 and 13.

if (!hasBtrfs()) {
  console.log("SKIP test/e2e/storage/btrfs.test.ts: this kernel has no btrfs (modprobe btrfs)");
  process.exit(0);
}

const scene = await openScene(import.meta.url, "", ["btrfs-progs"], { releases: ["bookworm", "trixie"] });
const { rig, expect } = scene;
const service = "app-redis.service";
const timer = "app-redis-backup.timer";
const data = "/srv/local/app-redis-data";
const directory = `${rig.directory}/units`;

const shell = async (machine: Machine, script: string) => (await machine.exec("sh", "-ec", script)).trim();
const atHome = async (script: string) => shell(await scene.home(service), script);

const untilIs = (value: string) =>
  waitUntil(40_000, `k is ${value}`, async () => (await atHome("redis-cli GET k").catch(() => "")) === value);

const third = (...two: Machine[]) => rig.machines.find((machine) => !two.includes(machine)) as Machine;
const snapshots = async () => (await requestBackup(scene.client(), { unit: service, do: "list" })).snapshots;
const refusal = async (...args: string[]) => (await scene.refused(...args)).stderr;
let keeper: Machine;

test.before(async () => {
  await addBtrfsDisks(rig);
  await shareCopyKey(rig, directory, "restrict");

  const make = (template: string, ...sets: string[]) =>
    expect("render", template, ...sets.flatMap((set) => ["--set", set]), "-o", directory);

  await make("redis.service", "password=none", "mount=/srv/local", "local=yes", "restore=yes");
  writeStoredFiles(directory, "btrfs", {
    "BACKUP_KEEP=20": 'BACKUP_KEEP=3 "BACKUP_VERIFY=grep -rq delta appendonlydir"',
  });
  await make("backup.timer", "every_s=2");
  await expect("submit", `${directory}/app-redis-restore.service`, `${directory}/app-redis-backup.service`);
  await expect("start", `${directory}/${service}`, `${directory}/${timer}`);
  await waitUntil(10_000, "redis answers", async () => (await atHome("redis-cli PING || :")) === "PONG");
});

test("it starts on the machine of its copies when its own is lost", async () => {
  await atHome("redis-cli SET k alpha");
  const [home, heir] = [await scene.home(service), await nextCopy(scene, service)];

  // What an earlier choice left, and a snapshot that did not arrive whole, are not taken for the latest.
  for (const name of ["000000000900_000000000001_0_2020-01-01T00:00:00.000Z_0000aaaa_m9", ".000000000999"]) {
    await shell(heir, `mkdir ${data}.copies/${name}`);
  }

  await home.vanish();
  await untilIs("alpha");
  assert.is((await scene.home(service)).name, heir.name);

  await waitUntil(10_000, "an event tells what is lost", async () =>
    /latest snapshot, (which may lack the last|with no data loss)/.test(await expect("events")),
  );

  assert.is((await nextCopy(scene, service)).name, third(home, heir).name);
  await home.boot();
  await scene.untilWhole();
});

test("a planned move loses nothing, and puts aside what an earlier placement left", async () => {
  const heir = await nextCopy(scene, service);
  const first = third(await scene.home(service), heir);
  for (const [value, machine] of [
    ["beta", first],
    ["gamma", heir],
  ] as const) {
    await atHome(`redis-cli SET k ${value}`);
    await expect("move", service, machine.address);
    await untilIs(value);
  }

  assert.is(await shell(first, `grep -rhoE 'alpha|beta' ${data}.before-*/`), "alpha");
});

test("only differences are sent, and old snapshots go", async () => {
  await atHome(`head -c 20M /dev/urandom >${data}/large; redis-cli SET k delta`);
  keeper = await nextCopy(scene, service);
  await expect("stop", timer);

  const received = async () => Number(await shell(keeper, "cat /sys/class/net/host0/statistics/rx_bytes"));
  const before = await received();
  for (let run = 0; run < 3; run++) await expect("backup", "run", service);
  assert.ok((await received()) - before < 5e6);

  const idsOn = async (machine) =>
    (await shell(machine, `ls ${data}.copies | cut -d_ -f5`)).split("\n").filter(Boolean);

  assert.is((await idsOn(keeper)).length, 3);
  const reachable = new Set((await Promise.all(rig.machines.map(idsOn))).flat());
  assert.equal((await snapshots()).map(({ id }) => id).sort(), [...reachable].sort());
  assert.is(await atHome(`ls -A ${data}.copies | wc -l`), "3");
});

test("a snapshot is verified, and an older one restored", async () => {
  const id = (await snapshots()).at(-1)?.id ?? "";
  assert.match(await expect("backup", "verify", service), `snapshot ${id} is good`);

  await atHome("redis-cli SET k mistake");
  await expect("backup", "run", service);
  await expect("backup", "restore", service, "--snapshot", id, "--yes");

  await untilIs("delta");

  // This is the snapshot that a failover would take.
  await expect("backup", "restore", service, "--yes");
  await untilIs("delta");
});

test("a snapshot that would lack something is refused", async () => {
  await atHome(`cd ${data}; mkdir inner; mount -t tmpfs none inner`);
  assert.match(await refusal("backup", "run", service), "contains a mount point");
  await atHome(`cd ${data}; umount inner; rmdir inner`);
});

test("a copy that breaks off is no snapshot, and the next run clears it away", async () => {
  const before = await snapshots();
  await atHome(`head -c 1M /dev/urandom >${data}/more`);

  const cut = '#!/bin/sh\n[ "$2" = send ] || exec /bin/btrfs "$@"\n/bin/btrfs "$@" | head -c 500000; exit 1';
  await atHome(`echo '${cut}' >/usr/local/bin/btrfs; chmod +x /usr/local/bin/btrfs`);
  await refusal("backup", "run", service);
  assert.equal(await snapshots(), before);

  await atHome("rm /usr/local/bin/btrfs");
  await expect("backup", "run", service);
  assert.is(await shell(keeper, `ls -A ${data}.copies | wc -l`), "3");
});

test("a machine without btrfs is named", async () => {
  await shell(keeper, "umount /srv/local");
  const said = await refusal("backup", "run", service);
  assert.match(said, `/srv/local on ${keeper.name} is not on a btrfs file system`, said);
});

test("data in a plain directory are left as they are, and the start says why it fails", async () => {
  await expect("stop", service);
  await atHome(`mv ${data} ${data}.was; cp -a ${data}.was ${data}`);
  assert.match(await refusal("start", service), `${data} is not a btrfs subvolume`);
  await atHome(`diff -r ${data}.was ${data}`);
});

test.run();
