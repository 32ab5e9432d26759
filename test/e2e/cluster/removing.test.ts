import { test } from "uvu";
import * as assert from "uvu/assert";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// Ordinary units, which no lease stops, on a machine that is cut off, removed, and added again.

const scene = await openScene(import.meta.url);
const { rig, expect, write } = scene;
const away = rig.machines[2] as Machine;
const [local, everywhere] = ["local.service", "everywhere.service"] as const;
const service = ["[Service]", "ExecStart=/bin/sleep infinity", "[X-Fleet]"];

/** Longer than a lease, and what may still be done under it. */
const LOST_MS = 7_000;

const add = () => expect("machine", "add", `root@${away.address}`, "--yes", "--metadata=host=m3");

const viewOf = async ({ address }: Machine) =>
  (await scene.client().machines()).machines.find((machine) => machine.address === address);

const untilReady = async (limitMs: number): Promise<void> =>
  waitUntil(limitMs, "it is ready", async () => (await viewOf(away))?.status === "ready");

test("what ran on while its machine was cut off is not started again", async () => {
  await expect("start", write(local, ...service, "MachineMetadata=host=m3"));
  await expect("start", write(everywhere, ...service, "Global=true"));

  const starts = () => Promise.all([local, everywhere].map((unit) => startOf(away, unit)));
  const before = await starts();
  away.partition();
  await sleep(systemClock, LOST_MS);
  assert.is((await viewOf(away))?.status, "lost");

  away.heal();
  await untilReady(10_000);
  await sleep(systemClock, 2_000);
  assert.equal(await starts(), before);
});

test("a machine that is removed while it is cut off is cleaned when it is back", async () => {
  away.partition();
  const { code, stderr } = await scene.ctl(["machine", "remove", away.address]);
  assert.is(code, 0, stderr);

  for (const unit of [local, everywhere]) assert.match(stderr, unit);
  assert.is(await viewOf(away), undefined);
  assert.is(await stateOf(away, local), "active");

  away.heal();
  for (const unit of [local, everywhere]) {
    await waitUntil(20_000, `${unit} is stopped`, async () => (await stateOf(away, unit)) !== "active");
  }
});

test("it is ready at once when it is added again, however often it was connected", async () => {
  for (let count = 0; count < 3; count++) {
    await add();
    const beganMs = Date.now();
    await untilReady(5_000);
    console.log(`# ready ${Date.now() - beganMs} ms after it was added`);
    await waitUntil(10_000, `${local} runs`, async () => (await stateOf(away, local)) === "active");
    await expect("machine", "remove", away.address);
  }
});

test("a member that is removed while it is cut off exits when it is back", async () => {
  await expect("member", "transfer", "m1");
  away.partition();
  await expect("member", "remove", away.name);
  assert.is(await stateOf(away, "flotillad.service"), "active");

  away.heal();
  const exitStatus = () => away.exec("systemctl", "show", "-P", "ExecMainStatus", "flotillad");
  await waitUntil(30_000, "its daemon exits for good", async () => (await exitStatus()).trim() === "78");
  assert.is(await stateOf(away, "flotillad.service"), "failed");
});

test.run();
