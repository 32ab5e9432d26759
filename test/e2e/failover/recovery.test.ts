import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { hasAddress } from "../fixtures/address-watch.ts";
import { memberDisk } from "../fixtures/member-disks.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// Services recover without a person: from a typo, an expired lease, a dead link, and machines that cannot start them.

const scene = await openScene(import.meta.url);
const { rig, expect, write } = scene;
const unit = "db.service";
const LIMIT_MS = 60_000;

const definition = (key = "ExecStart") =>
  write(
    unit,
    "[Service]",
    "ExecStartPre=/bin/test ! -e /etc/unfit",
    `${key}=/bin/sleep infinity`,
    "Restart=always",
    "RestartSec=1",
    "[X-Flotilla]",
    "Exclusive=yes",
  );

const untilActiveOn = (machine, name = unit) =>
  waitUntil(
    LIMIT_MS,
    `${name} runs on ${machine.name}`,
    async () => (await stateOf(machine, name)) === "active",
  );

const untilEvent = (text: string) =>
  waitUntil(LIMIT_MS, `an event says "${text}"`, async () =>
    (await scene.ctl(["events"])).stdout.includes(text),
  );

test("a definition that systemd rejects is refused, and the process keeps running", async () => {
  await expect("start", definition());
  const home = await scene.home(unit);
  const before = await startOf(home, unit);
  const { stderr } = await scene.refused("start", "--replace", definition("ExecStrat"));
  assert.match(stderr, /db.service:3: correct or remove this line.*Unknown key.*ExecStrat/s);
  assert.is(await startOf(home, unit), before);
});

for (const [cause, spoil, repair, reason] of [
  ["a failing start", "touch /etc/unfit", "rm /etc/unfit", "cannot start there: the unit failed"],
  [
    "a full /run",
    "mount -o remount,size=64m /run; ! cat /dev/zero >/run/filler",
    "rm /run/filler",
    "may be full",
  ],
]) {
  test(`a failover continues on the next machine after ${cause}`, async () => {
    // A new leader could not register on a full machine, and would never choose it.
    if ((await scene.home(unit)) === (await scene.leader())) await expect("move", unit);
    const home = await scene.home(unit);

    // Among equal machines the scheduler prefers the lowest id.
    const [unfit, fit] = rig.machines
      .filter((machine) => machine !== home)
      .sort((a, b) => (a.machineId < b.machineId ? -1 : 1));
    await unfit.exec("sh", "-ec", spoil);
    home.partition();
    await untilActiveOn(fit);
    await unfit.exec("sh", "-ec", repair);
    assert.equal(await scene.whereActive(unit), [fit.name]);

    // One of the leader's own checks may have found the full /run in time.
    const { stays } = JSON.parse(await expect("why", unit, "--json"));
    if (cause !== "a full /run" || stays[0].machine.id !== home.machineId) await untilEvent(reason);
    home.heal();
    await scene.untilWhole();
  });
}

test("a restart after an expired lease names the lease and its setting", async () => {
  const home = await scene.home(unit);
  for (const machine of rig.machines) await machine.exec("systemctl", "kill", "-s", "STOP", "flotillad");
  await waitUntil(LIMIT_MS, "the guards stop it", async () => (await stateOf(home, unit)) !== "active");
  for (const machine of rig.machines) await machine.exec("systemctl", "kill", "-s", "CONT", "flotillad");
  await untilEvent("flotillactl lease --ttl");
  await scene.untilWhole();
});

test("with full disks on all members, new definitions are refused and a failover still works", async () => {
  const onAll = (script: string) =>
    Promise.all(rig.machines.map((machine) => machine.exec("sh", "-ec", script)));

  await onAll(memberDisk.shrink);
  await scene.untilWhole();
  await onAll(memberDisk.fill);

  const members = () => Promise.all(rig.machines.map((machine) => startOf(machine, "flotillad.service")));
  const before = await members();
  let serial = 0;

  const submit = () =>
    scene.ctl([
      "submit",
      write(`big-${++serial}.service`, "[Service]", "ExecStart=/bin/true", `# ${"x".repeat(6_000)}`),
    ]);

  await waitUntil(LIMIT_MS, "a submit is refused", async () =>
    /no space left in \/var\/lib\/flotilla/.test((await submit()).stderr),
  );

  await expect("move", unit);
  const home = await scene.home(unit);
  await expect("member", "transfer", home.name);

  home.partition();
  await waitUntil(LIMIT_MS, "it fails over", async () =>
    (await scene.whereActive(unit)).some((name) => name !== home.name),
  );

  home.heal();
  await scene.untilWhole();
  assert.equal(await members(), before);

  await onAll(memberDisk.free);
  await waitUntil(LIMIT_MS, "a submit is accepted", async () => (await submit()).code === 0);
  await onAll(memberDisk.restore);
  await scene.untilWhole();
});

test("a floating address leaves a link without carrier", async () => {
  const ip = "203.0.113.50";
  for (const machine of rig.machines) {
    await machine.exec(
      "sh",
      "-ec",
      "ip link add second type veth peer name other; ip link set other up; ip link set second up",
    );
  }

  await expect(
    "start",
    write(
      "front.service",
      "[Service]",
      "ExecStart=/bin/sleep infinity",
      "[X-Flotilla]",
      `Address=${ip}/24 second`,
    ),
  );

  const home = await scene.home("front.service");
  await home.exec("ip", "link", "set", "other", "down");

  await waitUntil(LIMIT_MS, "another machine has it", () =>
    rig.machines.some((machine) => machine !== home && hasAddress(machine, ip)),
  );

  assert.not(hasAddress(home, ip));
  await untilActiveOn(await scene.home("front.service"), "front.service");
  await untilEvent(`flotilla-address@${ip}.service is unhealthy`);
});

test("a reboot waits for an inhibitor lock", async () => {
  await expect("destroy", "front.service", unit);
  const leader = await scene.leader();
  const machine = rig.machines.findLast((other) => other !== leader);
  const boot = machine.bootId();

  await machine.exec(
    "systemd-run",
    "--unit=upgrade",
    "systemd-inhibit",
    "--what=shutdown",
    "sleep",
    "infinity",
  );

  await waitUntil(LIMIT_MS, "the lock is held", async () =>
    (await machine.exec("systemd-inhibit", "--list")).includes("block"),
  );

  await expect("machine", "reboot", "--no-block", machine.address);

  const untilStatus = (text: string) =>
    waitUntil(LIMIT_MS, text, async () =>
      (await scene.ctl(["machine", "reboot", "--status"], leader)).stdout.includes(text),
    );

  await untilStatus("inhibitor lock");
  assert.is(machine.bootId(), boot);

  await machine.exec("systemctl", "stop", "upgrade");
  await untilStatus("done: ");
  assert.is.not(machine.bootId(), boot);
});

test.run();
