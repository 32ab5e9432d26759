import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Machine } from "../../tools/rig/rig.ts";
import { changeAddress, copyMachine, restoreDisk, snapshotDisk } from "../../tools/rig/snapshots.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 1, profile: ["public"] });
const [m1] = rig.machines as [Machine];

const write = (text: string) => m1.exec("sh", "-c", `printf ${text} >/root/value; sync /root/value`);
const read = (machine: Machine) => machine.exec("cat", "/root/value");

await write("old");
const snapshot = await snapshotDisk(m1);
await write("new");

test("a copy runs beside the original, with its identity and the old data", async () => {
  const copy = await copyMachine(rig, snapshot, { hasNewHostKey: true });
  await copy.boot();

  assert.equal([await read(copy), await read(m1)], ["old", "new"]);
  assert.match(await copy.exec("cat", "/etc/machine-id"), m1.machineId);
  assert.match(await copy.exec("cat", "/etc/ssh/ssh_host_ed25519_key.pub"), copy.hostKey);
  assert.is.not(copy.hostKey, m1.hostKey);
  await m1.exec("ping", "-c1", "-w9", `${rig.networks.publicPrefix}41`);
  await copy.kill();
});

test("a machine keeps its data at a new address", async () => {
  await changeAddress(rig, m1, 60);
  await m1.boot();

  assert.is(m1.address, `${rig.networks.privatePrefix}60`);
  assert.is(await read(m1), "new");
});

test("a restored machine has the old data at its current address", async () => {
  await restoreDisk(snapshot);
  await m1.boot();

  assert.match(await m1.exec("ip", "-br", "address"), `${rig.networks.privatePrefix}60`);
  assert.is(await read(m1), "old");
});

test.after(() => rig.down());
test.run();
