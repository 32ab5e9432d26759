import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";
import { detachLeftDevices } from "../fixtures/volume-image.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n");
const { expect, refused, rig, write } = scene;
const share = rig.storage.directory;
const volumes = `${share}/volumes`;
process.prependListener("exit", () => detachLeftDevices(`${volumes}/db.img`));

const mount = write(
  "mnt-db.mount",
  "[Mount]\nWhat=/run/flotilla-volumes/db\nType=ext4\n[X-Flotilla]\nDriver=loop\nVolume=db\nVolumeSize=64M",
);

const service = write(
  "db.service",
  "[Unit]\nRequiresMountsFor=/mnt/db\n[Service]\nExecStart=/bin/sleep infinity",
);

const onHome = async (script) => (await scene.home("db.service")).exec("sh", "-ec", script);

const untilActive = () =>
  waitUntil(120_000, "the service runs", async () => (await scene.whereActive("db.service")).length === 1);

test("no volume is created on a machine's own disk", async () => {
  await scene.onAll(
    "mkdir -p /etc/flotilla/drivers /own; echo LOOP_DIRECTORY=/own >/etc/flotilla/drivers/loop.env",
  );

  await expect("submit", mount);
  const { stderr } = await refused("start", service);
  assert.match(stderr, "not on a mounted file system");
  assert.is(await scene.onAll("ls /own"), "");
});

test("the creation survives a power cut and a change of leader", async () => {
  // This mkfs names its machine, and does not return while the file `hold` exists.
  const mkfs =
    '/sbin/mkfs.ext4 "$@" && hostname >>/srv/nas/runs && while [ -e /srv/nas/hold ]; do sleep 0.2; done';

  for (const file of ["hold", "runs"]) writeFileSync(`${share}/${file}`, "");
  const runs = () => readFileSync(`${share}/runs`, "utf8").split("\n").filter(Boolean);

  await scene.onAll(`cd /usr/local/sbin; printf '#!/bin/sh\\n%s\\n' '${mkfs}' >mkfs.ext4; chmod +x mkfs.ext4
    rm /etc/flotilla/drivers/loop.env; sync -f .`);

  await waitUntil(60_000, "the first attempt", async () => runs().length === 1);
  const victim = rig.machines.find(({ name }) => name === runs()[0]);
  await victim.vanish();
  await waitUntil(120_000, "the second attempt", async () => runs().length === 2);
  assert.not.ok(existsSync(`${volumes}/db.img`));

  const leader = await scene.leader();
  await expect("member", "transfer", rig.machines.find((other) => other !== leader && other !== victim).name);

  rmSync(`${share}/hold`);
  await untilActive();
  await onHome("echo ahoy >/mnt/db/greeting");
  assert.equal(readdirSync(volumes), ["db.img", "db.lock", "db.owner"]);

  await victim.boot();
  await scene.untilWhole();
  await expect("move", "db.service", victim.name);
  assert.is(await onHome("cat /mnt/db/greeting"), "ahoy\n");
});

test("a volume that is gone without a trace is an error, also after its units were destroyed", async () => {
  await expect("destroy", "db.service", "mnt-db.mount");
  await waitUntil(60_000, "it is detached", async () => readFileSync(`${volumes}/db.owner`, "utf8") === "\n");
  renameSync(volumes, `${volumes}.away`);

  try {
    await expect("submit", mount);
    assert.match((await refused("start", service)).stderr, "volume-missing");
    assert.not.ok(existsSync(volumes));
  } finally {
    renameSync(`${volumes}.away`, volumes);
  }

  await untilActive();
  assert.is(await onHome("cat /mnt/db/greeting"), "ahoy\n");
});

test.run();
