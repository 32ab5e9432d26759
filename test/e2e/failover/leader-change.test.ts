import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { upgradeMembers } from "../../tools/rig/release.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// Other files raise the TTL to tolerate a busy host. This one keeps the default, and therefore runs alone.

const scene = await openScene(import.meta.url);
const redis = "app-redis.service";
await scene.expect("load", unitFile("mnt-data.mount"));
await scene.expect("start", unitFile(redis));

async function survives(change: () => Promise<unknown>): Promise<void> {
  await scene.untilWhole();
  const home = await scene.home(redis);
  const [leader, start] = [await scene.leader(), await startOf(home, redis)];
  await change();

  // The last lease from the old leader has expired by then.
  await sleep(systemClock, defaultLease.ttlMs + defaultLease.jitterMs);
  assert.is.not((await scene.leader()).name, leader.name);
  assert.is(await startOf(home, redis), start);
}

test("at the default TTL an exclusive unit survives a transfer of leadership", async () => {
  const leader = await scene.leader();
  const next = scene.rig.machines.find((machine) => machine !== leader)!;
  await survives(() => scene.expect("member", "transfer", next.name));
});

test("at the default TTL an exclusive unit survives a rolling upgrade", () =>
  survives(() => upgradeMembers(scene.rig)));

test.run();
