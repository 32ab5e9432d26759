import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// Four services with data begin on m1. Each notes its starts in its dataset.

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const cluster = await bootstrapWithPool(rig, "1G", 'pool_interval = "10s"\n[lease]\nttl_ms = 30000\n');
const [m1, m2, m3] = rig.machines;
const names = ["a", "b", "c", "d"];

for (const name of names) {
  writeFileSync(
    `${rig.directory}/${name}.service`,
    `[Service]\nExecStart=/bin/sh -c 'echo start >>/srv/${name}/log; exec sleep infinity'
[X-Flotilla]\nData=/srv/${name}\nDataStandby=yes\nMaxDataLoss=5min\n`,
  );
}

for (const { name } of [m2, m3]) await cluster.expect("machine", "drain", name);
await cluster.expect("start", ...names.map((name) => `${rig.directory}/${name}.service`));
await cluster.expect("machine", "undrain", m2.name);

const homes = () => Promise.all(names.map((name) => cluster.home(`${name}.service`)));

const starts = async (): Promise<number[]> =>
  Promise.all(
    (await homes()).map(async (home, n) =>
      Number(await home.exec("grep", "-c", ".", `/srv/${names[n]}/log`)),
    ),
  );

/** Waits until m2 and m3 have so many of the replicas that a failover would use. */
const untilReplicas = (...expected: number[]) =>
  waitUntil(150_000, `the replicas are ${expected}`, async () => {
    const backups = await Promise.all(
      names.map(async (name) => (await cluster.unit(`${name}.service`)).backup),
    );
    const countOn = ({ address }) =>
      backups.filter((one) => one?.at && one.copiedTo?.address === address).length;
    return [m2, m3].map(countOn).join() === expected.join();
  });

test.after(async () => console.log(await cluster.expect("events")));

test("standbys go to a machine that has become available, without a restart", async () => {
  await untilReplicas(4, 0);
  await cluster.expect("machine", "undrain", m3.name);
  await untilReplicas(2, 2);
  assert.equal(await starts(), [1, 1, 1, 1]);
});

test("small datasets leave a standby that has lost its power, and return to it", async () => {
  await m3.vanish();
  await untilReplicas(4, 0).finally(m3.boot);
  await untilReplicas(2, 2);
  assert.equal(await starts(), [1, 1, 1, 1]);
});

test("a drain spreads the services, with all their data", async () => {
  await cluster.expect("machine", "drain", m1.name, "--parallel", "4");
  assert.equal(
    (await homes()).map(({ name }) => name).sort(),
    [m2, m2, m3, m3].map(({ name }) => name),
  );
  assert.equal(await starts(), [2, 2, 2, 2]);
  await cluster.expect("machine", "undrain", m1.name);
});

test("a rolling reboot does not leave them all on one machine", async () => {
  await cluster.expect("machine", "reboot", "--rolling", "--timeout", "300");
  assert.ok(new Set(await homes()).size > 1);
});

test.run();
