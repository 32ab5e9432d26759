import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { vanishTogether } from "../../tools/rig/machine.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { restoreDisk, snapshotDisk } from "../../tools/rig/snapshots.ts";
import { until } from "../../tools/story/telling.ts";
import { describeSyncCluster, openSyncCluster, untilMirrored } from "../fixtures/sync-cluster.ts";
import { audit, untilWriting, writerUnit } from "../fixtures/sync-writer.ts";

skipFileIf(rigAvailable());
const site = await openSyncCluster({ name: "test-sync-restored", ttlMs: 20_000 }, 2);
const LIMIT_MS = 100_000;

/** Each copy must store a later tick of the other. */
const TICKS_MS = 15_000;

const droppedCopies = async (): Promise<number> =>
  (await site.cluster.client().call("GET /v1/events")).events.filter(({ message }) =>
    /gone back in time/.test(message),
  ).length;

async function expectAllWrites(dropped: number): Promise<Machine> {
  try {
    await until(`${dropped} copies are set aside`, async () => (await droppedCopies()) === dropped, LIMIT_MS);
    const primary = await untilWriting(site, LIMIT_MS);
    const { acknowledged, lost, twoWriters } = await audit(site);
    console.log(`${primary.name} lacks ${lost.length} of ${acknowledged} writes`);
    assert.equal({ lost: lost.length, twoWriters }, { lost: 0, twoWriters: [] });

    await untilMirrored(site);
    assert.is(await droppedCopies(), dropped);
    return primary;
  } catch (error) {
    console.log(await describeSyncCluster(site));
    throw error;
  }
}

test.before(async () => {
  await site.cluster.expect("start", "--no-block", "--request-timeout=120", writerUnit(site));
  await untilWriting(site);
  await untilMirrored(site);
});

test("a restored secondary is rebuilt", async () => {
  const primary = await untilWriting(site);
  const secondary = site.workers.find((one) => one !== primary)!;
  const snapshot = await snapshotDisk(secondary);
  await untilMirrored(site);
  await sleep(TICKS_MS);

  await restoreDisk(snapshot);
  await secondary.boot();
  await expectAllWrites(1);
});

test("a restored primary gives way to that copy, although it has lost its power too", async () => {
  const primary = await untilWriting(site);
  const snapshot = await snapshotDisk(primary);
  await untilMirrored(site);
  await sleep(TICKS_MS);

  await vanishTogether(site.workers);
  await restoreDisk(snapshot);
  await Promise.all(site.workers.map((worker) => worker.boot()));
  assert.is.not((await expectAllWrites(2)).name, primary.name);
});

test("a power cut alone sets nothing aside", async () => {
  await sleep(TICKS_MS);
  await vanishTogether(site.workers);
  await Promise.all(site.workers.map((worker) => worker.boot()));
  await expectAllWrites(2);
});

test.run();
