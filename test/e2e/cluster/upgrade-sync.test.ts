import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formats } from "../../../src/core/format.ts";
import { skipFileIf } from "../../needs.ts";
import { clusterFile as clusterFileText } from "../../tools/rig/cluster.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { openSyncRig, untilMirrored } from "../fixtures/sync-cluster.ts";
import { acknowledgements, audit, untilWriting, WRITER, writerUnit } from "../fixtures/sync-writer.ts";

// A synchronous volume of the latest release is upgraded under writes.

skipFileIf(rigAvailable());

const { rig, old, current, clusterFile, cluster } = await openFormerRelease(import.meta.url, [], () =>
  openSyncRig({ name: "test-upgrade-sync" }, 2),
);

const site = { cluster, workers: rig.machines.slice(0, 2), members: rig.machines.slice(2) };
test.after(() => rig.down());

async function volumeEvents() {
  const { events } = await cluster.client().call("GET /v1/events");
  return events.filter(({ kind }) => kind === "sync-volume").map(({ index }) => index);
}

test("the upgrade restarts nothing and keeps both copies, and the second has every write", async () => {
  // The lease outlasts the restart of the only member.
  writeFileSync(clusterFile, clusterFileText(rig, {}, "private_network = true\n[lease]\nttl_ms = 45000\n"));
  await old("bootstrap", clusterFile, "--yes");
  await old("machine", "drain", site.members[0].name);
  await old("start", "--no-block", "--request-timeout=120", writerUnit(site));

  const copies = await untilMirrored(site);
  const primary = await untilWriting(site);
  const events = await volumeEvents();

  await current("bootstrap", clusterFile, "--yes");
  await until(
    "the newest format is in force",
    async () => (await cluster.client().call("GET /v1/version")).formats.inForce === formats.max,
  );

  await current("start", writerUnit(site));
  await untilWriting(site);
  assert.is(new Set(acknowledgements(site).map(({ processMs }) => processMs)).size, 1);
  assert.equal(await volumeEvents(), events);

  await current("move", WRITER, copies.find((machine) => machine !== primary).name);
  const { lost, twoWriters } = await audit(site);
  assert.equal([lost, twoWriters], [[], []]);
});

test.run();
