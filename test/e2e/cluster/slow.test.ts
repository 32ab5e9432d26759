import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { areAllReady, clusterFile, openCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { upgradeMembers } from "../../tools/rig/release.ts";
import { describeGrowth, stallDisk, takeBaseline, takeCensus, throttle } from "../../tools/rig/slow.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const LIMIT_MS = 600_000;
const rig = await openTestRig(import.meta.url, { machines: 3, packages: ["btrfs-progs"] });
const { machines } = rig;
const cluster = openCluster(rig, LIMIT_MS);
const directory = `${rig.directory}/operator`;
const unit = "diary.service";
const bootIds = () => machines.map((machine) => machine.bootId());
const firstBoots = bootIds();
const otherThan = (one) => machines.find((machine) => machine !== one)!;

/** Each start appends its version to a file, which moves with the service. */
function apply(version, startS = 0) {
  writeFileSync(
    `${directory}/diary/${unit}`,
    `[Service]
StateDirectory=diary
ExecStartPre=/bin/sh -c 'echo ${version} >>/var/lib/diary/starts; sleep ${startS}'
ExecStart=/bin/sleep infinity
[X-Flotilla]
Data=/var/lib/diary
DataStandby=yes
`,
  );

  return cluster.expect("apply", `${directory}/diary`);
}

const starts = async () =>
  (await (await cluster.home(unit)).exec("xargs", "-a", "/var/lib/diary/starts")).trim();

test("bootstrap and apply finish on machines with a fifth of a core each", async () => {
  for (const machine of machines) machine.limitCpu(0.2);
  mkdirSync(`${directory}/diary`, { recursive: true });

  writeFileSync(
    `${directory}/cluster.toml`,
    clusterFile(rig, {}, 'max_data_loss = "5min"\nlease.ttl_ms = 30000\npool.size = "1G"\n'),
  );

  await cluster.expect("bootstrap", `${directory}/cluster.toml`, "--yes");
  await apply("one");
  assert.is(await starts(), "one");
});

test("an apply that has waited for long follows a new leader", async () => {
  const restartLeader = async () => {
    await waitUntil(LIMIT_MS, "the new version starts", () =>
      sleep(2_000)
        .then(starts)
        // The directory is not mounted between the two versions.
        .catch(() => "")
        .then((all) => all.endsWith("two")),
    );

    await sleep(8_000);
    await (await cluster.leader()).exec("systemctl", "kill", "--signal=KILL", "flotillad");
  };

  await Promise.all([apply("two", 20), restartLeader()]);
  assert.is(await starts(), "one two");
});

test("rollback and move finish there, with the data", async () => {
  await cluster.expect("rollback", unit);
  const target = otherThan(await cluster.home(unit));
  await cluster.expect("move", unit, target.name);
  assert.is((await cluster.home(unit)).name, target.name);
  assert.is(await starts(), "one two one one");
});

test("an upgrade there restarts no service and no machine", async () => {
  const before = await starts();
  await upgradeMembers(rig, LIMIT_MS);
  assert.is(await starts(), before);
  assert.equal(bootIds(), firstBoots);
});

test("a starved machine and a stalled disk leave nothing behind", async () => {
  for (const machine of machines) machine.limitCpu(undefined);
  const before = await takeBaseline(machines, machines.length);
  const home = await cluster.home(unit);
  await Promise.all([throttle(home, 30, 0.01), stallDisk(otherThan(home), 30)]);
  await sleep(60_000);
  assert.equal(describeGrowth(before, await takeCensus(machines)), []);
  assert.ok(await areAllReady(cluster));
  await (await cluster.home(unit)).exec("systemctl", "is-active", unit);
});

test.after(() => rig.down());
test.run();
