import { Resolver } from "node:dns/promises";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openPostgresql, queryPostgresql } from "../../tools/demo/postgresql.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { signalReceiver, sqlOn, TRUST, untilInSync } from "../fixtures/replica-set.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// The life of one database, from a single server to a replica set. FLOTILLA_RIG_RELEASES=trixie runs it on PostgreSQL 17.

const scene = await openScene(import.meta.url, "[dns]\n[lease]\nttl_ms = 6000\n", postgresqlPackages);
const { rig, expect, refused } = scene;
await addDisks(rig, "2G", "ext4");
const address = rig.machines[0].address.replace(/\d+$/, "50");
const directory = `${rig.directory}/deploy`;
const programs = await postgresqlPrograms(rig.machines[0]);
const common = { name: "db", mount: "/srv/local", hba: "pg_hba.conf", programs, clients: ["any"] };
const resolver = new Resolver();
resolver.setServers(rig.machines.map((machine) => machine.address));

function apply(template, settings, ...flags) {
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/pg_hba.conf`, `local all postgres peer\n${TRUST.join("\n")}\n`);
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=test\n");

  const values = Object.entries({ ...common, ...settings }).map(
    ([key, value]) => `set.${key} = ${JSON.stringify(value)}`,
  );

  writeFileSync(
    `${directory}/flotilla.toml`,
    ['owns = ["db*"]', "[[render]]", `template = "${template}"`, ...values, ""].join("\n"),
  );
  return scene.ctl(["apply", directory, "--prune", ...flags]);
}

const applySet = async (settings = {}) => {
  const set = {
    address: [`${address}/24`],
    backup: `${rig.storage.mountPoint}/set`,
    interval: "1h",
    fencing: "standbys",
  };

  const { code, stdout, stderr } = await apply("postgresql@.service", { ...set, ...settings });
  assert.is(code, 0, stderr);
  return stdout;
};

/** Runs a statement at the floating address, as soon as it answers. */
async function sql(statement) {
  let socket: Awaited<ReturnType<typeof openPostgresql>> | undefined;
  await waitUntil(30_000, "the floating address answers", async () => {
    socket = await openPostgresql(address, "postgres").catch(() => undefined);
    return socket !== undefined;
  });

  return queryPostgresql(socket, statement).finally(() => socket.destroy());
}

const insert = (id) => sql(`INSERT INTO orders VALUES (${id}) RETURNING id`);
const orders = () => sql("SELECT string_agg(id::text, ' ' ORDER BY id) FROM orders");

test("a single server is converted with its data, but not while it exists", async () => {
  const { code, stderr } = await apply("postgresql.service", {
    local: true,
    backup: `${rig.storage.mountPoint}/single`,
  });
  assert.is(code, 0, stderr);

  const home = await scene.home("db.service");
  await sqlOn(home, "CREATE UNLOGGED TABLE orders AS SELECT 1 AS id");

  const early = await refused("start", "postgresql@.service.njk", "--set=name=db", "--set=mount=/srv/local");
  assert.match(early.stderr, "db.service must be destroyed");
  await expect("destroy", "db.service");

  await applySet();
  assert.is((await untilInSync(scene)).primary.host, home);
  assert.is(await orders(), "1");
  assert.match((await scene.ctl(["cluster", "status"])).stdout, /made logged .*postgres\.public\.orders/);
  assert.match(await applySet(), /^\d+ unchanged/m);

  const single = ["name=db", "mount=/srv/local", "local=yes"].map((one) => `--set=${one}`);
  const late = await refused("start", "postgresql.service.njk", ...single);
  assert.match(late.stderr, "replica set db@.service", late.stderr);
});

test("a drain switches over, and the names and the address follow the primary", async () => {
  const before = (await untilInSync(scene)).primary.host;
  const start = [`ExecStartPre=${programs}/pg_isready -t 1 -h ${address}`, "ExecStart=/bin/sleep infinity"];
  await expect(
    "start",
    scene.write("client.service", "[Service]", ...start, "[X-Flotilla]", "After=db@.service"),
  );
  await expect("move", "client.service", before.name);
  await expect("machine", "drain", before.name);

  const messages = (await scene.client().call("GET /v1/events")).events.map(({ message }) => message);
  const lastOf = (start) => messages.findLastIndex((message) => message.startsWith(start));
  assert.ok(lastOf("moving client.service") > lastOf("promoted"), "a client moves after the switchover");
  await expect("destroy", "client.service");

  const { primary, standbys } = await untilInSync(scene);
  assert.is.not(primary.host, before);
  assert.equal(await resolver.resolve4("primary.db.flotilla"), [primary.host.address]);
  assert.equal(
    (await resolver.resolve4("standby.db.flotilla")).sort(),
    standbys.map(({ host }) => host.address).sort(),
  );

  await insert(2);
  await expect("machine", "undrain", before.name);
});

test("point-in-time recovery reaches a time between a backup and a failover, and one after it", async () => {
  await expect("backup", "run", "db");
  await insert(3);

  const beforeFailover = await sql("SELECT clock_timestamp()");
  await insert(4);

  const { primary } = await untilInSync(scene);
  await primary.host.vanish();

  await waitUntil(
    30_000,
    "a standby is promoted",
    async () => (await untilInSync(scene, 1)).primary.host !== primary.host,
  );

  await insert(5);
  const afterFailover = await sql("SELECT clock_timestamp()");
  await insert(6);
  await primary.host.boot();
  await untilInSync(scene);
  await expect("backup", "run", "db");
  await expect("backup", "verify", "db");
  await expect("backup", "restore", "db", "--time", afterFailover, "--yes");
  assert.is(await orders(), "1 2 3 4 5");
  await expect("backup", "restore", "db", "--time", beforeFailover, "--yes");
  assert.is(await orders(), "1 2 3");

  for (const { host } of (await untilInSync(scene)).standbys) {
    assert.is(await sqlOn(host, "SELECT max(id) FROM orders"), "3");
  }
});

test("with PrimaryFencing=standbys, the primary commits without quorum", async () => {
  const { unit, host } = (await untilInSync(scene)).primary;
  const before = await startOf(host, unit);
  for (const machine of rig.machines) await machine.exec("systemctl", "kill", "--signal=STOP", "flotillad");

  const hasAddress = async () => (await host.exec("ip", "-o", "address")).includes(`${address}/`);
  await waitUntil(30_000, "the lease expires", async () => !(await hasAddress()));
  await sqlOn(host, "INSERT INTO orders VALUES (7)");
  assert.is(await startOf(host, unit), before);

  for (const machine of rig.machines) await machine.exec("systemctl", "kill", "--signal=CONT", "flotillad");
  await scene.untilWhole();
  assert.is(await orders(), "1 2 3 7");
});

test("a standby that needs more WAL than the limit is cloned again", async () => {
  await applySet({ wal_limit: "32MB", arguments: "-c wal_keep_size=0" });
  const { primary, standbys } = await untilInSync(scene);
  await expect("stop", standbys[0].unit);

  for (let round = 0; round < 3; round++) {
    await sqlOn(primary.host, ...Array(3).fill("SELECT txid_current(), pg_switch_wal()"), "CHECKPOINT");
  }

  await expect("start", standbys[0].unit);
  assert.match(await expect("events", "--since=1m", "--unit", standbys[0].unit), "cloning");
});

test("a lone standby is promoted only with consent, and the lost commit is kept aside", async () => {
  await applySet();
  const { primary, standbys } = await untilInSync(scene);
  const [lone, other] = standbys;
  await signalReceiver(lone.host, "STOP");

  await sqlOn(
    primary.host,
    "CREATE TABLE bulk AS SELECT generate_series(1, 400000)",
    "INSERT INTO orders VALUES (8)",
  );

  await expect("stop", other.unit);
  await lone.host.exec("systemctl", "kill", "--signal=KILL", lone.unit);
  await primary.host.exec("systemctl", "kill", "--signal=STOP", primary.unit);
  await expect("stop", "--no-block", primary.unit);

  await primary.host.exec("systemctl", "kill", "--signal=KILL", primary.unit);
  const status = async () => (await scene.ctl(["cluster", "status"])).stdout;
  await waitUntil(30_000, "the status names the command", async () =>
    (await status()).includes(`switchover ${lone.unit} --accept-data-loss`),
  );

  assert.match(await status(), `${primary.unit} on machine ${primary.host.name}`);
  assert.match((await refused("switchover", lone.unit)).stderr, "has no primary");
  await expect("switchover", lone.unit, "--accept-data-loss");
  await expect("start", primary.unit, other.unit);
  assert.is(await orders(), "1 2 3 7");
  assert.match(await expect("events", "--since=1m"), "acknowledged writes may be missing");
  assert.match(await expect("events", "--since=1m", "--unit", other.unit), "its previous data is kept");
});

test("destroyed instances find their data again", async () => {
  await expect("destroy", "db@*");
  assert.match(await expect("data", "list"), /db@\.service\s.*\/srv\/local\/db-data/);

  await applySet();
  assert.is(await orders(), "1 2 3 7");
});

test.run();
