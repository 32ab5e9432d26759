import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf, testUnless } from "../../needs.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { expectUnitPage } from "../fixtures/page.ts";
import { describeSyncCluster, openSyncCluster, untilMirrored } from "../fixtures/sync-cluster.ts";
import { audit, untilWriting, WRITER, writerUnit } from "../fixtures/sync-writer.ts";

skipFileIf(rigAvailable());
const site = await openSyncCluster({ name: "test-power-sync" }, 2);

async function cutPower() {
  await site.cluster.expect("start", "--no-block", "--request-timeout=120", writerUnit(site));
  const primary = await untilWriting(site);
  await untilMirrored(site);
  await untilWriting(site);

  // Asynchronous replication would go on acknowledging writes that never leave the machine.
  primary.partition();
  await sleep(3_000);
  await primary.kill();
  return audit(site);
}

test("after a power cut, the secondary of a synchronous volume has every acknowledged write", async () => {
  const { lost, twoWriters } = await cutPower().catch(async (error) => {
    console.log(await describeSyncCluster(site));
    throw error;
  });
  assert.equal({ lost: lost.length, twoWriters }, { lost: 0, twoWriters: [] });
});

testUnless(missing("chromium"))("the service's page says which copy has every write", async () => {
  const { name } = await site.cluster.home(WRITER);
  await expectUnitPage(WRITER, new RegExp(`${name} has every write`), /may lack writes/);
});

test.run();
