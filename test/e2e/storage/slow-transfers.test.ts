import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { setLeading } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// The first copies of two services go from m1 to m2. At the cluster's rate, each takes longer than the timeout of its unit.

const methods = ["btrfs", "restic"];
const MEGABYTES = 50;
const TIMEOUT_S = 90;

const rig = await openTestRig(import.meta.url, { machines: 3, packages: [...poolPackages, "restic"] });

const settings =
  'pool_interval = "10s"\ntransfer_rate = "4Mbit"\nlease.ttl_ms = 15000\nlease.grace_ms = 10000\n';

const cluster = await bootstrapWithPool(rig, "1G", settings);
const [home, standby, leader] = rig.machines;
for (const { name } of [standby, leader]) await cluster.expect("machine", "drain", name);
await setLeading(cluster, standby, false);

const shell = async (machine, script) => (await machine.exec("sh", "-ec", script)).trim();
const runOf = (method) => shell(home, `systemctl show -P InvocationID flotilla-backup@${method}`);
const digest = (machine, method) => shell(machine, `sha256sum </srv/${method}/file`);
const copiedAt = async (method) => (await cluster.unit(`${method}.service`)).backup?.at;

async function copiedBytes(method) {
  const answer = await cluster
    .client()
    .call("GET /v1/units/:name/why", { path: { name: `${method}.service` } });
  return answer.transfers?.[0]?.bytes ?? 0;
}

await shell(
  home,
  `cd /usr/lib/systemd/system; mkdir flotilla-backup@.service.d
  printf '[Service]\nTimeoutStartSec=${TIMEOUT_S}\n' >flotilla-backup@.service.d/timeout.conf
  for name in ${methods.join(" ")}; do mkdir /srv/$name; head -c ${MEGABYTES}MB /dev/urandom >/srv/$name/file; done`,
);

writeFileSync(`${rig.directory}/restic.env`, "RESTIC_PASSWORD=of-the-test\n");

for (const method of methods) {
  writeFileSync(
    `${rig.directory}/${method}.service`,
    `[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nData=/srv/${method}\nDataStandby=${method}\n`,
  );
}

await cluster.expect("start", ...methods.map((method) => `${rig.directory}/${method}.service`));
await cluster.expect("machine", "undrain", standby.name);
let runs = [];

test("why shows the progress", async () => {
  for (const method of methods) {
    await waitUntil(120_000, `${method} reports progress`, async () => (await copiedBytes(method)) > 2e6);
    assert.match(await cluster.expect("why", method), /In progress: .* has copied [\d.]+M/);
  }

  runs = await Promise.all(methods.map(runOf));
});

test("a restart neither waits for the transfer nor ends it", async () => {
  await cluster.expect("restart", ...methods);
  for (const method of methods) assert.not.ok(await copiedAt(method), method);
  assert.equal(await Promise.all(methods.map(runOf)), runs);
});

test("the same run outlasts a blackout and its timeout, although another standby is available", async () => {
  await cluster.expect("machine", "undrain", leader.name);
  await standby.link.blackOut(30);

  for (const method of methods) {
    await waitUntil(240_000, `${method} has a replica`, () => copiedAt(method));
    const { copiedTo } = (await cluster.unit(`${method}.service`)).backup;
    assert.is(copiedTo.address, standby.address);
    assert.not.match(await shell(home, `journalctl -u flotilla-backup@${method}`), "Failed");
  }
});

test("the data have arrived", async () => {
  for (const method of methods) {
    const expected = await digest(home, method);
    await cluster.expect("move", method, standby.name);
    assert.is(await digest(standby, method), expected);
  }
});

test.run();
