import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import {
  describeSyncCluster,
  openSyncCluster,
  runWithClusterFile,
  untilMirrored,
} from "../fixtures/sync-cluster.ts";
import { acknowledgements, audit, untilWriting, WRITER_DATA, writerUnit } from "../fixtures/sync-writer.ts";

skipFileIf(rigAvailable());
const site = await openSyncCluster({ name: "test-sync-uninstall" });
const { cluster, workers } = site;

test("bootstrap names a missing package, and has nothing left to change", async () => {
  await workers[0]!.exec("mv", "/usr/sbin/mkfs.xfs", "/");

  const { changes, warnings } = await runWithClusterFile(cluster, "bootstrap", "--dry-run").finally(() =>
    workers[0]!.exec("mv", "/mkfs.xfs", "/usr/sbin"),
  );
  assert.equal(changes, []);
  assert.equal(
    warnings.flatMap(({ about, message }) =>
      about !== "m4" && /=sync|synchronous/.test(message) ? `${about}: ${message}` : [],
    ),
    ["m1: DataStandby=sync needs the program mkfs.xfs: install the package xfsprogs"],
  );
});

test("uninstall leaves clean images, and a kept service runs on the current one", async () => {
  try {
    await cluster.expect("start", writerUnit(site));
    const copies = await untilMirrored(site);
    const primary = await untilWriting(site);
    const secondary = copies.find((machine) => machine !== primary)!;
    const last = acknowledgements(site).at(-1)!.record;
    const { changes } = await runWithClusterFile(cluster, "uninstall", "--keep-services");

    const lineOf = ({ name }): string =>
      changes.find(({ about, what }) => about === name && what.includes("data.img")).what;

    assert.match(lineOf(primary), /^keep the current data of writer.service; `mount /);
    const image = lineOf(secondary).split(": ")[1];
    const read = `xfs_repair -n ${image} >&2; mount ${image} /mnt; cat /mnt/data${WRITER_DATA}/records`;
    assert.match(await secondary.exec("sh", "-ec", read), `\n${last}\n`);

    const traces =
      "grep -s cs: /proc/drbd; ls -d /etc/flotilla /run/flotilla-sync /run/systemd/system/flotilla* 2>/dev/null; true";
    for (const worker of workers) assert.is(await worker.exec("sh", "-c", traces), "");
    assert.equal((await audit(site)).lost, []);

    await primary.reboot();
    assert.equal((await audit(site)).lost, []);
  } catch (error) {
    console.log(await describeSyncCluster(site).catch(String));
    throw error;
  }
});

test.run();
