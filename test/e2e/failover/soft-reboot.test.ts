import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, stateOf } from "../fixtures/scene.ts";

// A soft reboot (systemd 254 and later) ends all processes, but keeps /run and the boot id.

const scene = await openScene(import.meta.url, "", [], { releases: ["bookworm", "trixie", "bookworm"] });
const { rig, expect, write } = scene;
const machine = rig.machines[1];
const boot = machine.bootId();
const service = ["[Service]", "ExecStart=/bin/sleep infinity", "[X-Fleet]"];

async function until(what: string, isDone: () => Promise<boolean>) {
  await waitUntil(45_000, what, () => isDone().catch(() => false)).catch(async (error) => {
    const local = await machine
      .exec("sh", "-c", "systemctl list-jobs; journalctl -n 80; journalctl -n 20 -u flotillad")
      .catch(String);
    throw new Error([error.message, await expect("events"), local].join("\n"));
  });
}

test("global and exclusive units start again after a soft reboot", async () => {
  await expect("lease", "--ttl=8000");
  await expect(
    "start",
    write("global.service", ...service, "Global=true"),
    write("pinned.service", ...service, `MachineID=${machine.machineId}`, "[X-Flotilla]", "Exclusive=yes"),
  );

  // The rig's Node is a bind mount, which the soft reboot would unmount.
  await machine.exec("sh", "-ec", "cd /usr/local/bin; cp node copy; umount -l node; mv copy node");
  await machine.exec("systemctl", "--no-block", "soft-reboot");

  const count = () => machine.exec("systemctl", "show", "--value", "--property=SoftRebootsCount");
  await until("the soft reboot", async () => (await count()).trim() === "1");

  for (const unit of ["global.service", "pinned.service", "flotillad.service"]) {
    await until(`${unit} runs`, async () => (await stateOf(machine, unit)) === "active");
  }

  await scene.untilWhole();
  assert.is(machine.bootId(), boot);
});

test("machine reboot is a full reboot even if /run/nextroot is set up", async () => {
  await machine.exec("sh", "-ec", "mkdir -p /run/nextroot; mount --bind / /run/nextroot");
  await expect("machine", "reboot", "--no-block", "--interrupt", machine.name);

  await until("the reboot", async () => (await expect("machine", "reboot", "--status")).includes("done: "));
  assert.is.not(machine.bootId(), boot);
});

test.run();
