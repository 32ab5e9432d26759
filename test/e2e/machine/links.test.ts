// The rig's links. A busy host only adds time, so the times have lower limits alone.

import { existsSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { blackOut } from "../../tools/rig/machine.ts";
import { readPidFile, waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 2, profile: ["latency"] });
const [m1, m2] = rig.machines;

function shape(settings) {
  for (const { link } of rig.machines) link.shape(settings);
}

async function ping(options, address = m2.address) {
  const output = await m1.exec("sh", "-c", `ping -q -W1 ${options} ${address} || [ $? = 1 ]`);
  const [, minMs, maxMs] = /= ([\d.]+)\/[\d.]+\/([\d.]+)/.exec(output) ?? [];
  return { received: Number(/(\d+) received/.exec(output)?.[1]), minMs: Number(minMs), maxMs: Number(maxMs) };
}

test("the delay applies to machines and the host, and outlives a power cut", async () => {
  assert.ok((await ping("-c3 -i0.1")).minMs >= 30);
  shape({ roundTripMs: 100 });
  await m1.vanish();
  await m1.boot();
  assert.ok((await ping("-c3 -i0.2")).minMs >= 100);
  assert.ok((await ping("-c3 -i0.2", rig.hostAddress)).minMs >= 50);
});

test("loss applies to both directions", async () => {
  shape({ lossPercent: 20 });
  const { received } = await ping("-c500 -i0.002");
  assert.ok(received > 270 && received < 380, `${received}`);
});

test("packets above the MTU vanish", async () => {
  shape({ mtu: 1400 });
  assert.is((await ping("-c1 -s1372")).received, 1);
  assert.is((await ping("-c1 -s1373")).received, 0);
});

test("a burst waits for the bandwidth, and overflows the queue", async () => {
  shape({ megabits: 0.2, queueMs: 500 });
  const { received, maxMs } = await ping("-c50 -l50 -s1222 -w2");
  assert.ok(received >= 10 && received < 40, `${received}`);
  assert.ok(maxMs >= 450, `${maxMs}`);
});

test("a blackout ends by itself, and a partition still works", async () => {
  shape({});
  const blackout = blackOut([m2], 3);
  assert.is((await ping("-c1")).received, 0);

  await blackout;
  assert.ok((await ping("-c1 -w5")).received > 0);

  m2.partition();
  assert.is((await ping("-c1")).received, 0);

  m2.heal();
  assert.ok((await ping("-c1 -w5")).received > 0);
});

test("the link's process ends with the rig", async () => {
  const pid = readPidFile(`${m1.directory}/link.pid`);
  assert.ok(pid);

  await rig.down();
  await waitUntil(10_000, "link.py ends", () => !existsSync(`/proc/${pid}`));
});

test.run();
