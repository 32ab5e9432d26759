import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { markPrefix } from "../../../src/features/volumes/scripts/shared-directories.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene } from "../fixtures/scene.ts";

// A directory that all machines are to share: on some it is another one, or none, or the NAS is mounted late. The NAS of a
// machine is a bind of the rig's shared directory.

const scene = await openScene(import.meta.url);
const { rig, expect, write } = scene;
const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];

/** A service on a Global bind mount of `/srv/NAME`. */
async function startOn(name: string): Promise<Machine> {
  const mount = write(
    `mnt-${name}.mount`,
    ...["[Mount]", `What=/srv/${name}`, `Where=/mnt/${name}`, "Type=none", "Options=bind"],
    ...["[X-Fleet]", "Global=true"],
  );

  const service = write(
    `${name}.service`,
    ...["[Unit]", `RequiresMountsFor=/mnt/${name}`, "[Service]", "ExecStart=/bin/sleep infinity"],
  );
  await expect("submit", mount, service);
  await expect("load", `mnt-${name}.mount`);
  await expect("start", `${name}.service`);
  return scene.home(`${name}.service`);
}

const nasOf = (name: string) => `${rig.storage.directory}/${name}`;

const mountNas = (name: string, machine: Machine, options = "bind") =>
  machine.exec("sh", "-c", `mkdir -p /srv/${name} && mount -o ${options} /srv/nas/${name} /srv/${name}`);

const volumeOf = async (name: string) =>
  (await scene.client().call("GET /v1/volumes")).volumes.find(({ unit }) => unit === `mnt-${name}.mount`);

const isThere = (machine: Machine, path: string) =>
  machine.exec("sh", "-c", `test -e ${path} && echo yes || echo no`).then((said) => said === "yes\n");

test("a directory that each machine has for itself is not shared, and a move tells so before anything stops", async () => {
  for (const { exec } of rig.machines) await exec("mkdir", "/srv/own");
  const home = await startOn("own");
  const [other] = rig.machines.filter((machine) => machine !== home) as [Machine];
  const why = `/srv/own is not the same directory on ${home.address} and ${other.address}`;
  assert.match((await scene.refused("move", "own.service", other.address)).stderr, why);
  assert.equal(await scene.whereActive("own.service"), [home.name]);

  const listed = await scene.ctl(["list-volumes"]);
  assert.match(listed.stdout, /^\/srv\/own\tpartly\t/m);
  assert.match(listed.stderr, "storage-differs: ");
  assert.match(listed.stderr, why);
  assert.match(await expect("events"), why);
});

test("where the source is missing nothing is made or started, until the NAS is mounted there", async () => {
  mkdirSync(nasOf("late"));
  for (const machine of [m1, m2]) await mountNas("late", machine);
  assert.is.not(await startOn("late"), m3);

  const { stderr } = await scene.refused("move", "late.service", m3.address);
  assert.match(stderr, `/srv/late is missing on ${m3.address}: mount the storage there`);
  assert.is(await isThere(m3, "/srv/late"), false);

  await mountNas("late", m3);
  await waitUntil(40_000, "the NAS is noticed", async () => (await volumeOf("late"))?.sharing === "proven");
  await expect("move", "late.service", m3.address);
  assert.equal(await scene.whereActive("late.service"), ["m3"]);
  assert.is(readdirSync(nasOf("late")).filter((file) => file.startsWith(markPrefix)).length, 1);
});

test("storage that nobody may write to is compared by what the machines see", async () => {
  mkdirSync(nasOf("ro"));
  writeFileSync(`${nasOf("ro")}/page`, "");
  for (const machine of [m1, m2]) await mountNas("ro", machine, "bind,ro");
  await m3.exec("sh", "-c", "mkdir /srv/ro && touch /srv/ro/page && mount -o bind,ro /srv/ro /srv/ro");

  const home = await startOn("ro");
  assert.is.not(home, m3);
  assert.equal(readdirSync(nasOf("ro")), ["page"]);

  await scene.refused("move", "ro.service", m3.address);
  const other = home === m1 ? m2 : m1;
  await expect("move", "ro.service", other.address);
  assert.equal(await scene.whereActive("ro.service"), [other.name]);
});

test("a source that went away unseen: the group of a lost machine goes where it still is", async () => {
  await m1.exec("sh", "-c", "umount /srv/late && rmdir /srv/late");
  await m3.vanish();
  await waitUntil(30_000, "it runs on m2", async () => `${await scene.whereActive("late.service")}` === "m2");
  assert.is(await isThere(m1, "/srv/late"), false);

  const { stderr } = await scene.refused("move", "late.service", m1.address);
  assert.match(stderr, `/srv/late is missing on ${m1.address}`);

  // The directory below the NAS is there after a boot, and empty.
  await m3.boot();
  await scene.untilWhole();

  await waitUntil(
    10_000,
    "m3 is looked at",
    async () => (await volumeOf("late"))?.problem?.code === "storage-differs",
  );

  assert.match(
    await expect("events"),
    `/srv/late is not the same directory on ${m2.address} and ${m3.address}`,
  );
});

test.run();
