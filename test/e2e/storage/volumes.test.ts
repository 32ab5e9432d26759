import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loopDriver } from "../../../src/features/volumes/scripts/drivers.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { command, tryCommand } from "../../tools/rig/command.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";
import { createVolumeImage } from "../fixtures/volume-image.ts";

// An ext4 image on the shared directory, which driver loop attaches to one machine at a time. The service on it takes a
// lock beside it that a second one would find taken, and writes down who it is.

const scene = await openScene(import.meta.url);
const { rig, expect, write } = scene;
const volumes = `${rig.storage.directory}/volumes`;
const log = `${rig.storage.directory}/db.log`;
const image = createVolumeImage(`${volumes}/db.img`);
const service = "db.service";

const mountOf = (...lines: string[]) =>
  write("mnt-db.mount", "[Mount]", "What=/run/flotilla-volumes/db", "Type=ext4", "[X-Flotilla]", ...lines);

const lines = () => readFileSync(log, "utf8").trimEnd().split("\n");
const writesOn = (machine: Machine) => lines().at(-1) === machine.name;

const homeNow = async (): Promise<Machine | undefined> => {
  const on = await scene.whereActive(service);
  return rig.machines.find(({ name }) => name === on[0]);
};

const untilElsewhere = async (before: Machine): Promise<Machine> => {
  await waitUntil(20_000, "it runs elsewhere", async () => {
    const home = await homeNow();
    return home !== undefined && home !== before && writesOn(home);
  });
  return (await homeNow()) as Machine;
};

/** Its start may have failed a moment ago, of which unload then tells. */
const untilUnloaded = async (): Promise<void> => {
  await scene.ctl(["unload", "--timeout=5", service]);
  const names = [service, "mnt-db.mount", "flotilla-attach@db.service"];
  await waitUntil(20_000, "nothing of it is placed", async () => {
    const { units } = await scene.client().units({ names });
    return units.every(({ machine }) => machine === null);
  });
};

const startRefused = async (...args: string[]): Promise<string> => {
  const { code, stdout, stderr } = await scene.ctl(["start", "--timeout=15", ...args]);
  return `${stdout}${stderr}exit ${code}`;
};

test.before(() => {
  writeFileSync(log, "");
  write(
    service,
    "[Unit]",
    "RequiresMountsFor=/mnt/db",
    "[Service]",
    "ExecStart=/bin/bash -c 'exec 9>>/srv/nas/db.lock; flock -n 9 || echo two writers >>/srv/nas/db.log; \\",
    "  while :; do hostname | tee -a /mnt/db/acks >>/srv/nas/db.log; sync /mnt/db/acks; sleep 0.1; done'",
    "TimeoutStopSec=2",
  );
});

test.after.each(() => assert.not(lines().includes("two writers")));

test("a volume is attached, mounted and used in systemd's order, and each step is an event", async () => {
  await expect("submit", mountOf("Driver=loop", "Volume=db"));
  await expect("start", `${rig.directory}/units/${service}`);

  const home = await scene.home(service);
  await waitUntil(5_000, "it writes", () => writesOn(home));
  assert.match(await home.exec("findmnt", "-no", "SOURCE", "/mnt/db"), /^\/dev\/loop/);

  const events = await expect("events");
  for (const step of [
    "flotilla-attach@db.service is attached",
    "mnt-db.mount is mounted",
    `${service} is started`,
  ]) {
    assert.ok(events.includes(`volume db: ${step}`), `${step}\n${events}`);
  }
});

test("a planned move detaches it before it is attached elsewhere", async () => {
  const before = await scene.home(service);
  await expect("move", service);

  const after = await untilElsewhere(before);
  assert.is(await before.exec("bash", "-c", "ls /run/flotilla-volumes"), "");
  assert.is(readFileSync(`${volumes}/db.owner`, "utf8").split(" ")[0], after.machineId);
});

test("its machine loses power, and comes back still holding it: the volume stays where it went", async () => {
  const before = await scene.home(service);
  await before.vanish();

  const after = await untilElsewhere(before);

  // The kernel that the machines share keeps the dead one's loop device, as a cloud keeps an attachment.
  assert.ok(command("losetup", "-j", image).trim().split("\n").length >= 2);
  await before.boot();
  await scene.untilWhole();
  assert.equal(await scene.whereActive(service), [after.name]);
  assert.equal(await scene.whereActive("mnt-db.mount"), [after.name]);
  assert.equal(await scene.whereActive("flotilla-attach@db.service"), [after.name]);
  await expect("move", service, before.address);
  await waitUntil(5_000, "it writes where it was", () => writesOn(before));
});

test("nothing needs it any more when its machine dies: another one detaches it from there", async () => {
  const home = await scene.home(service);
  await home.vanish();
  await expect("unload", "--no-block", service);

  const owner = () => readFileSync(`${volumes}/db.owner`, "utf8").trim();
  await waitUntil(40_000, "nobody has it", () => owner() === "");

  const told = new RegExp(`volume db detached from machine .*${home.machineId}.* by machine`);
  await waitUntil(10_000, "it is told", async () => told.test(await expect("events")));
  await home.boot();
  await scene.untilWhole();
  await expect("start", "--timeout=30", service);
});

test("what somebody else holds is not taken, until a person says that he is dead", async () => {
  await untilUnloaded();
  assert.is(readFileSync(`${volumes}/db.owner`, "utf8").trim(), "");

  writeFileSync(`${volumes}/db.owner`, "i-stranger boot -\n");
  const said = await startRefused(service);
  assert.match(said, /volume-held: volume db is attached to i-stranger, and there is no proof/);
  assert.equal(await scene.whereActive("mnt-db.mount"), []);

  const listed = await expect("list-volumes", "--no-legend", "--fields=name,access,driver,owner,unit,state");
  assert.match(listed, /^db\s+exclusive\s+loop\s+i-stranger\s+mnt-db.mount\s+failed$/m);
  assert.is((await scene.refused("volume", "release", "db")).code, 2);
  assert.match(
    (await scene.refused("volume", "release", "db", "--confirm-dead")).stderr,
    "the volume name db was not confirmed",
  );
  await expect("volume", "release", "db", "--confirm-dead", "--confirm=db");

  await waitUntil(20_000, "it is tried again", async () => (await scene.whereActive(service)).length === 1);
  assert.match(
    await expect("list-volumes", "--no-legend"),
    /^db\s+exclusive\s+loop\s+\S+\s+mnt-db.mount\s+mounted\s+-$/m,
  );
});

test("a volume that does not exist, a driver that is missing, and one that hangs: each says so, and holds nothing", async () => {
  await expect("destroy", service, "mnt-db.mount");
  write("hang", "#!/bin/bash", "exec sleep 1000");

  const start = async (volume: string, ...options: string[]) => {
    const what = `What=/run/flotilla-volumes/${volume}`;
    const file = write(
      "mnt-db.mount",
      "[Mount]",
      what,
      "Type=ext4",
      "[X-Flotilla]",
      `Volume=${volume}`,
      ...options,
    );
    await expect("submit", "--replace", file);

    const said = await startRefused(`${rig.directory}/units/${service}`);
    await untilUnloaded();
    return said;
  };

  const expectSaid = async (said: string, text: string) => {
    if (!said.includes(text)) throw new Error(`no "${text}" in\n${said}\n${await expect("events")}`);
  };

  const none =
    "volume-missing: driver loop cannot find volume none: /srv/nas/volumes/none.img does not exist";
  await expectSaid(await start("none", "Driver=loop"), none);

  const missing = "driver-missing: driver nosuch is not installed on this machine";
  await expectSaid(await start("db", "Driver=nosuch"), missing);

  const limit = 'driver-timeout: driver hang exceeded DriverTimeout= while running "owner" for volume db';
  await expectSaid(await start("db", "Driver=hang", "File=hang", "DriverTimeout=2"), limit);
  assert.equal(await scene.whereActive("flotilla-attach@db.service"), []);

  // What the last mount said before is gone with it.
  assert.not.match(await expect("list-unit-files"), "flotilla-attach@none.service");
});

test("a volume that is on its way when the leader changes arrives once", async () => {
  write("slow", loopDriver.replace("case $verb in", '[ "$verb" = attach ] && sleep 5\ncase $verb in'));
  await expect("submit", "--replace", mountOf("Driver=slow", "Volume=db", "File=slow"));
  await expect("start", "--no-block", `${rig.directory}/units/${service}`);

  await waitUntil(10_000, "it is being attached", async () => {
    const home = (await scene.unit(service))?.machine?.address;
    const machine = rig.machines.find(({ address }) => address === home);
    return machine !== undefined && (await stateOf(machine, "flotilla-attach@db.service")) === "activating";
  });

  const home = await scene.home(service);
  const heir = rig.machines.find((machine) => machine !== home);
  await expect("member", "transfer", heir?.name ?? "");

  const written = lines().length;
  await waitUntil(15_000, "it writes", () => lines().length > written);
  assert.ok(writesOn(home));

  const { events } = await scene.client().call("GET /v1/events");
  const since = events.slice(
    events.findLastIndex(
      ({ message }) => message === `desired state of ${service} changed from inactive to launched`,
    ),
  );

  const attached = since.filter(({ message }) => message.includes("flotilla-attach@db.service is attached"));
  const told = since.map(({ message }) => message).join("\n");
  if (attached.length !== 1) throw new Error(`\n${attached.length} times attached:\n${told}`);
});

test("local data stay where they are, and what stands on them runs on while its machine is cut off", async () => {
  const mount = ["[Mount]", "What=/var/tmp", "Type=none", "Options=bind", "[X-Flotilla]", "Access=local"];
  await expect("submit", write("mnt-local.mount", ...mount));

  const app = ["[Unit]", "RequiresMountsFor=/mnt/local", "[Service]", "ExecStart=/bin/sleep infinity"];
  await expect("start", write("local.service", ...app));

  const home = await scene.home("local.service");
  const before = await startOf(home, "local.service");

  assert.match(
    (await scene.refused("move", "local.service")).stderr,
    /Access=: mnt-local.mount has local data/,
  );

  home.partition();
  await sleep(systemClock, 8_000);
  assert.equal(await scene.whereActive("local.service"), [home.name]);

  home.heal();
  await scene.untilWhole();
  assert.is(await startOf(home, "local.service"), before);
});

test("the image is whole after all that", async () => {
  await expect("destroy", service, "mnt-db.mount").catch(() => "");

  await waitUntil(
    10_000,
    "nothing is mounted",
    async () => (await scene.whereActive("mnt-db.mount")).length === 0,
  );

  const { status, stdout } = tryCommand("e2fsck", ["-fn", image]);
  assert.is(status, 0, stdout);
});

test.run();
