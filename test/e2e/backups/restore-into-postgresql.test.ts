import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { rolesOf, untilInSync } from "../fixtures/replica-set.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", postgresqlPackages);
const { rig, expect, refused, write, home } = scene;
const programs = await postgresqlPrograms(rig.machines[0]);
const units = `${rig.directory}/units`;

const sql = async (machine, port, text) =>
  (await machine.exec("runuser", "-u", "postgres", "--", "psql", `-p${port}`, "-XqAtc", text)).trim();

const onPrimary = async (text) => sql((await rolesOf(scene)).primary.host, 5432, text);
const onStaging = async (text) => sql(await home("staging.service"), 5433, text);
const ROWS = "SELECT string_agg(n::text, ',' ORDER BY n) FROM t";
const restore = (...args) => expect("backup", "restore", "--yes", ...args);

async function startDatabase(template, name, ...settings) {
  write("restic.env", `RESTIC_PASSWORD=password-of-${name}`);

  const all = [
    `name=${name}`,
    `programs=${programs}`,
    "mount=/var/lib",
    "interval=1h",
    "clients=any",
    `backup=/srv/nas/backups/${name}`,
    ...settings,
  ];
  await expect("render", template, ...all.flatMap((setting) => ["--set", setting]), "-o", units);
  await expect("start", `${units}/${template.replace("postgresql", name)}`);
}

test("a replica set is copied to a single server on another machine, as of a time before a switchover", async () => {
  await startDatabase("postgresql@.service", "db");
  const { standbys } = await untilInSync(scene);
  await startDatabase("postgresql.service", "staging", "local=yes", "port=5433", "failover_delay=1s");
  await onPrimary("ALTER SYSTEM SET archive_cleanup_command = 'echo %r >>/srv/archive-of-db'");
  await expect("backup", "run", "db");

  await onPrimary("CREATE TABLE t AS SELECT 1 AS n");
  const time = await onPrimary("SELECT now()");
  await onPrimary("INSERT INTO t VALUES (2)");

  // Only the first snapshot of the new primary, together with its predecessor, covers that time.
  const stagingHost = await home("staging.service");
  await expect("switchover", standbys.find(({ host }) => host !== stagingHost).unit);

  await untilInSync(scene);
  await expect("backup", "run", "db");

  const early = await refused("backup", "restore", "db", "--into=staging", "-y", "--time=2001-01-01 00:00Z");
  assert.match(early.stderr, "is newer than 2001");
  assert.match(await restore("db", "--into", "staging", "--time", time), / as of .* into staging.service/);
  assert.is(await onStaging(ROWS), "1");
  assert.is(await onStaging("SELECT pg_is_in_recovery(), current_setting('archive_cleanup_command')"), "f|");

  await onStaging("INSERT INTO t VALUES (3)");
  assert.is(await onPrimary(ROWS), "1,2");
});

test("the copy replaces the data of a replica set", async () => {
  await expect("backup", "run", "staging");
  await restore("staging", "--into", "db");
  await untilInSync(scene);
  assert.is(await onPrimary(ROWS), "1,3");
});

test("a failover right after a restore has the restored data", async () => {
  await onPrimary("INSERT INTO t VALUES (4)");
  await expect("backup", "run", "db");

  await restore("db", "--into", "staging");
  await (await home("staging.service")).kill();

  await waitUntil(
    120_000,
    "it answers elsewhere",
    async () => (await onStaging(ROWS).catch(() => "")) === "1,3,4",
  );
});

test.run();
