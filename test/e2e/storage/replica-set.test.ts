import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, testUnless } from "../../needs.ts";
import { expectUnitPage } from "../fixtures/page.ts";
import { openReplicaScene } from "../fixtures/replica-scene.ts";
import { amcheck, signalReceiver, sqlOn, untilInSync } from "../fixtures/replica-set.ts";

const { scene, ledger, tryStart } = await openReplicaScene(import.meta.url);
const { rig, expect } = scene;

async function expectNoLoss() {
  const { lost, twoWriters } = await ledger.audit();
  assert.equal({ lost, twoWriters }, { lost: 0, twoWriters: 0 });
}

test.after(() => ledger.stop());

test("one command starts a primary and two standbys", async () => {
  const { code, stderr } = await tryStart();
  assert.is(code, 0, stderr);

  const listed = await expect("list-units", "db@*", "--no-legend", "--fields=role");
  assert.equal(listed.trim().split("\n").sort(), ["primary", "standby", "standby"]);

  await ledger.untilWriting();
  assert.is((await scene.ctl(["ready"])).code, 0);
});

testUnless(missing("chromium"))("an instance's page has the role of each machine", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await expectUnitPage(
    primary.unit,
    new RegExp(`Replica set\\s.*${primary.host.name} primary`, "s"),
    ...standbys.map(({ host }) => new RegExp(`${host.name} standby`)),
  );
});

test("a switchover promotes the named instance", async () => {
  const [{ unit, host }] = (await untilInSync(scene)).standbys;
  assert.match(await expect("switchover", "db", host.name), `Promoted ${unit}`);
  assert.is((await ledger.untilWriting()).name, host.name);
  await expectNoLoss();
});

test("after a power cut the standby with all commits is promoted, and the former primary rejoins", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await signalReceiver(standbys[0].host, "STOP");

  // More than the socket buffers of the stopped receiver hold.
  await sqlOn(primary.host, "CREATE TABLE bulk AS SELECT generate_series(1, 300000)");
  await primary.host.vanish();
  await sleep(1_000);
  await signalReceiver(standbys[0].host, "CONT");
  assert.is((await ledger.untilWriting()).name, standbys[1].host.name);

  await primary.host.boot();
  await untilInSync(scene);
  await expectNoLoss();
});

test("a change restarts the standbys first, and a bad one does not reach the primary", async () => {
  const { primary } = await untilInSync(scene);
  const startTime = () => sqlOn(primary.host, "SELECT pg_postmaster_start_time()");
  const started = await startTime();
  const bad = await tryStart("arguments=-c no_such_setting=1");
  assert.match(bad.stderr, "rolled back");

  await untilInSync(scene);
  assert.is(await startTime(), started);
  await expect("switchover", "db");

  const { code, stderr } = await tryStart("fencing=standbys", "arguments=-c work_mem=5MB");
  assert.is(code, 0, stderr);

  for (const machine of rig.machines) assert.is(await sqlOn(machine, "SHOW work_mem"), "5MB");
  await expectNoLoss();
});

test("without the lease too, an instance stops only when the previous one has started again", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await expect("restart", "db@*");

  const times = [];
  for (const { unit, host } of [...standbys, primary]) {
    for (const property of ["ActiveExitTimestampMonotonic", "ActiveEnterTimestampMonotonic"]) {
      times.push(Number(await host.exec("systemctl", "show", "-P", property, unit)));
    }
  }

  // The machines of a rig share the host's monotonic clock.
  assert.equal(
    times,
    times.toSorted((a, b) => a - b),
  );
});

test("with PrimaryFencing=standbys, a primary that is cut off acknowledges nothing, and is rewound", async () => {
  const { primary } = await untilInSync(scene);
  primary.host.partition();
  await sleep(500);
  assert.is.not((await ledger.untilWriting()).name, primary.host.name);

  const unacknowledged = [
    "SET synchronous_commit = local",
    "CREATE TABLE diverged ()",
    "SELECT pg_is_in_recovery()",
  ];
  assert.is(await sqlOn(primary.host, ...unacknowledged), "f");

  primary.host.heal();
  const { primary: next } = await untilInSync(scene);
  assert.match(await expect("events", "--unit", primary.unit), `rewinding ${primary.unit}`);
  assert.is(await sqlOn(primary.host, "SELECT to_regclass('diverged')"), "");
  await expectNoLoss();
  await amcheck(next.host, primary.host);
});

test.run();
