import { existsSync, readFileSync, rmSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene } from "../fixtures/scene.ts";

// Exclusive units whose work is done by a daemon outside the slice, as docker's is. What it runs takes a lock on the
// shared storage, which a second one would find taken, and writes down who it is.

const scene = await openScene(import.meta.url);
const { rig, expect, refused, write } = scene;
const log = `${rig.storage.directory}/outside.log`;
const daemon = readFileSync(new URL("../fixtures/standin-daemon.sh", import.meta.url), "utf8");

const writer = `#!/bin/bash
exec 9>>/srv/nas/outside.lock
flock -n 9 || { echo "two writers" >>/srv/nas/outside.log; exit 1; }
while :; do echo "$(hostname)" >>/srv/nas/outside.log; read -r -t 0.05 <> <(:); done
`;

const service = "[Service]\nExecStart=/usr/local/bin/docker serve\n";
const unit = "box.service";

async function install(machine: Machine): Promise<void> {
  const put = (path: string, text: string) =>
    machine.exec("bash", "-c", 'printf %s "$1" >"$2" && chmod 755 "$2"', "put", text, path);

  await put("/usr/local/bin/docker", daemon);
  await put("/usr/local/bin/writer", writer);
  await put("/etc/systemd/system/standin.service", `${service}[Install]\nWantedBy=multi-user.target\n`);
  await machine.exec("systemctl", "enable", "--now", "standin.service");
  await machine.sync();
}

const lines = () => (existsSync(log) ? readFileSync(log, "utf8").trimEnd().split("\n") : []);
const writesOn = (machine: Machine) => lines().at(-1) === machine.name;

const untilWritesOn = (machine: Machine, limitMs = 15_000) =>
  waitUntil(limitMs, `${machine.name} writes`, () => writesOn(machine));

/** Placed nowhere counts as not yet. */
const untilElsewhere = (before: Machine, via?: Machine) =>
  waitUntil(15_000, "it is placed elsewhere", async () => {
    const address = (await scene.unit(unit, via))?.machine?.address;
    return address !== undefined && address !== before.address;
  });

test.before(async () => void (await Promise.all(rig.machines.map(install))));
test.before.each(() => rmSync(log, { force: true }));
test.after.each(() => assert.not(lines().includes("two writers")));

test("it is accepted, with a warning that shows the line that would mend it", async () => {
  const file = write(
    unit,
    "[Service]",
    "ExecStart=/usr/local/bin/docker run --name box /usr/local/bin/writer",
    "TimeoutStopSec=2",
    "[X-Flotilla]",
    "Exclusive=yes",
  );

  const { code, stderr } = await scene.ctl(["start", file]);
  assert.is(code, 0);
  assert.match(
    stderr,
    `Warning: ${file}:2: docker run runs outside the cgroup of this exclusive unit: the machine will reboot if the lease expires`,
  );
  assert.match(
    stderr,
    "use this instead: ExecStart=/usr/local/bin/docker run --cgroup-parent=flotilla.slice --name box",
  );

  await untilWritesOn(await scene.home(unit));
});

test("an orderly stop ends what runs outside, and only then it starts elsewhere", async () => {
  const before = await scene.home(unit);
  await expect("move", unit);

  const home = await scene.home(unit);
  assert.is.not(home, before);

  await untilWritesOn(home);
  assert.is(await before.exec("ls", "/run/flotilla/outside"), "");
});

test("cut off, the machine reboots when its lease ends: nothing less ends what runs outside", async () => {
  const before = await scene.home(unit);
  const boot = before.bootId();
  before.partition();

  const via = rig.machines.find((machine) => machine !== before) as Machine;
  await untilElsewhere(before, via);
  await untilWritesOn(await scene.home(unit, via));
  before.heal();

  await waitUntil(
    15_000,
    "the machine has rebooted",
    () => before.bootId() !== undefined && before.bootId() !== boot,
  );

  await scene.untilWhole();
});

test("a stop that ended in SIGKILL proves nothing: the unit moves only after a reboot", async () => {
  // Ends the last test's failover, during which the cluster itself would move a unit that fails.
  await expect("move", unit);
  const before = await scene.home(unit);
  await before.exec("systemctl", "kill", "--signal=KILL", unit);

  const { code, stderr } = await refused("move", "--timeout=3", unit);
  assert.is(code, 6, stderr);
  assert.match(
    stderr,
    /a process that the unit started outside its cgroup may still be running: the unit was killed with SIGKILL/,
  );
  assert.ok(writesOn(before), "the daemon's child writes on");

  await before.reboot();
  await scene.untilWhole();
  await untilElsewhere(before);
  await untilWritesOn(await scene.home(unit));
});

test("a machine returns without a reboot after its fence has killed the client of a container in the slice", async () => {
  const file = write(
    unit,
    "[Service]",
    "ExecStart=/usr/local/bin/docker run --cgroup-parent=flotilla.slice --name box /usr/local/bin/writer",
    // The client outlasts the grace period, as it does on a slow machine.
    "KillSignal=SIGWINCH",
    "[X-Flotilla]",
    "Exclusive=yes",
  );
  await expect("start", "--replace", file);

  const before = await scene.home(unit);
  await untilWritesOn(before);

  const boot = before.bootId();
  before.partition();
  await untilElsewhere(before);
  before.heal();
  await scene.untilWhole();
  assert.is(before.bootId(), boot);
  await untilWritesOn(await scene.home(unit));
});

test.run();
