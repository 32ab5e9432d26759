import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { amcheck, sqlOn, untilInSync } from "../fixtures/replica-set.ts";

// The members m1 to m3 and two workers. The instances start on m3 to m5, so that the workers can be lost.

const rig = await openTestRig(import.meta.url, { machines: 5, packages: postgresqlPackages });
const cluster = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 6000\n");
const { expect } = cluster;
await addDisks(rig, "1G", "ext4");
const [m1, m2, m3, m4, m5] = rig.machines;
const programs = await postgresqlPrograms(m1);

async function hosts() {
  const { primary, standbys } = await untilInSync(cluster);
  return [primary.host, ...standbys.map(({ host }) => host)];
}

const namesOf = (machines) => machines.map(({ name }) => name).sort();

test("the instance of a machine that is lost for good waits, and is cloned elsewhere when the machine is removed", async () => {
  for (const { name } of [m1, m2]) await expect("machine", "drain", name);
  const settings = ["name=db", "mount=/srv/local", "clients=any", `programs=${programs}`];
  await expect("start", "postgresql@.service.njk", ...settings.map((one) => `--set=${one}`));
  await expect("machine", "undrain", m1.name);
  await expect("switchover", "db", m5.name);

  await sqlOn(m5, "CREATE TABLE orders AS SELECT 1 AS id");
  await m5.vanish();

  const { client } = cluster;
  const isLost = async () => (await client().machines()).machines.some(({ status }) => status === "lost");
  await waitUntil(30_000, "m5 is lost", isLost);
  await untilInSync(cluster, 1);
  assert.match((await cluster.ctl(["cluster", "status"])).stdout, "2 of 3 instances in sync");
  await expect("machine", "remove", m5.name);
  assert.equal(namesOf(await hosts()), namesOf([m1, m3, m4]));
  assert.is(await sqlOn(m1, "SELECT id FROM orders"), "1");
});

test("the primary's machine can be removed while it works", async () => {
  await expect("machine", "undrain", m2.name);
  await expect("switchover", "db", m4.name);

  await sqlOn(m4, "INSERT INTO orders VALUES (2)");
  await expect("machine", "remove", m4.name);

  const machines = await hosts();
  assert.equal(namesOf(machines), namesOf([m1, m2, m3]));

  for (const machine of machines) assert.is(await sqlOn(machine, "SELECT sum(id) FROM orders"), "3");
  await amcheck(...machines);
});

test.run();
