import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { areAllReady, clusterFile, openCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { startOf, stateOf } from "../fixtures/scene.ts";

// No fence without a possible failover: the machine of an only member, and FailoverDelay=infinity.

const LIMIT_MS = 90_000;
const rig = await openTestRig(import.meta.url, { machines: 3 });
const [first] = rig.machines;
const directory = `${rig.directory}/operator`;
mkdirSync(directory, { recursive: true });
const cluster = openCluster(rig, 3 * LIMIT_MS);
const { expect } = cluster;
const delays = { plain: "", brief: "FailoverDelay=1s", manual: "FailoverDelay=infinity" };
const processes = () => Promise.all(Object.keys(delays).map((name) => startOf(first, `${name}.service`)));
const untilReady = () => waitUntil(LIMIT_MS, "every machine is ready", () => areAllReady(cluster));

const runsElsewhere = async (unit) =>
  (await Promise.all(rig.machines.slice(1).map((machine) => stateOf(machine, unit)))).includes("active");

function bootstrap(count) {
  const tables = clusterFile(rig, {}, "[lease]\nttl_ms = 9000\ngrace_ms = 3000\n").split(/(?=\[\[machine)/);
  writeFileSync(`${directory}/cluster.toml`, tables.slice(0, count + 1).join(""));
  return expect("bootstrap", `${directory}/cluster.toml`, "--yes");
}

test("one machine keeps its services without a daemon, and growing to three restarts none", async () => {
  await bootstrap(1);
  for (const [name, delay] of Object.entries(delays)) {
    const text = `[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes\n${delay}\n`;
    writeFileSync(`${directory}/${name}.service`, text);
    await expect("start", `${directory}/${name}.service`);
  }

  const before = await processes();

  // An orderly stop would first grant a long lease.
  await first.exec("systemctl", "kill", "--signal=STOP", "flotillad");
  await sleep(15_000);
  await first.exec("systemctl", "restart", "flotilla-guard@a", "flotilla-guard@b-1s");
  await first.exec("systemctl", "kill", "--signal=KILL", "flotillad");
  await waitUntil(LIMIT_MS, "the daemon is back", async () => (await cluster.ctl(["list-units"])).code === 0);
  await bootstrap(3);
  await untilReady();
  assert.equal(await processes(), before);
});

test("with three members a partition fences all but the unit with an endless delay, and says why", async () => {
  const before = await startOf(first, "manual.service");
  assert.match((await cluster.ctl(["ready"])).stdout, "no automatic failover with FailoverDelay=infinity");

  first.partition();
  for (const unit of ["plain.service", "brief.service"]) {
    await waitUntil(LIMIT_MS, `${unit} has failed over`, () => runsElsewhere(unit));
    const status = await first.exec("sh", "-c", `systemctl status --full ${unit}; true`);
    assert.match(status, "inactive (dead)");
    assert.is(status.match(/Stopped by Flotilla/g)?.length, 1, status);
  }

  assert.match(await expect("why", "manual.service"), "flotillactl machine confirm-dead m1");
  assert.is(await startOf(first, "manual.service"), before);
  assert.not.ok(await runsElsewhere("manual.service"));
});

test("confirm-dead fails that unit over", async () => {
  await first.kill();
  await expect("machine", "confirm-dead", "m1", "--confirm=m1");
  await waitUntil(LIMIT_MS, "it has failed over", () => runsElsewhere("manual.service"));
});

test.run();
