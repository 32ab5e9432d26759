import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { addBtrfsDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { rolesOf, untilInSync } from "../fixtures/replica-set.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", [
  ...postgresqlPackages,
  "btrfs-progs",
]);
const { rig, expect, refused, write, home } = scene;
await addBtrfsDisks(rig);
const programs = await postgresqlPrograms(rig.machines[0]);
const units = `${rig.directory}/units`;

const sh = async (unit, script) => (await (await home(unit)).exec("sh", "-ec", script)).trim();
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

function startFiles(name, user, start, ...options) {
  write(`${name}.env`, `RESTIC_PASSWORD=password-of-${name}`);
  const service = [
    "[Service]",
    `User=${user}`,
    `ExecStartPre=+/bin/sh -ec '${start}'`,
    "ExecStart=/bin/sleep infinity",
  ];
  return expect(
    "start",
    write(
      `${name}.service`,
      ...service,
      "[X-Flotilla]",
      `DataSecret=${name}.env`,
      "DataInterval=1h",
      ...options,
    ),
  );
}

test("files go from a repository to a service with another user and a btrfs standby, and survive its move", async () => {
  await startFiles(
    "live",
    "daemon",
    "install -do daemon /var/lib/live",
    "Data=/var/lib/live",
    "DataBackup=/srv/nas/backups/live",
  );
  await startFiles(
    "copy",
    "nobody",
    "test ! -e /srv/local/copy/poison; touch /srv/local/copy/started",
    "Data=/srv/local/copy",
    "DataStandby=btrfs",
  );
  await sh(
    "live.service",
    "cd /var/lib/live; head -c 30M /dev/urandom >big; ln big same; ln -s /etc/passwd link; chown -h daemon *",
  );
  await sh("copy.service", "echo old >/srv/local/copy/old");
  await expect("backup", "run", "live");
  const before = [
    await startOf(await home("live.service"), "live.service"),
    await expect("backup", "list", "live"),
  ];
  assert.match(
    await restore("live", "--into", "copy"),
    /^Restored snapshot \w+ of live.service into copy.service on /,
  );
  assert.equal(
    [await startOf(await home("live.service"), "live.service"), await expect("backup", "list", "live")],
    before,
  );
  assert.is(await sh("copy.service", "cat /srv/local/copy.before-*/old"), "old");
  assert.match(await expect("events"), /copy.service was restored from snapshot \w+ of live.service/);
  await expect("move", "copy.service");
  assert.is(
    await sh(
      "copy.service",
      "cd /srv/local/copy; stat -c '%n %U %h' big link /etc/passwd; ls old 2>/dev/null || md5sum big",
    ),
    `big nobody 2\nlink nobody 1\n/etc/passwd root 1\n${await sh("live.service", "cd /var/lib/live; md5sum big")}`,
  );
});

test("files come back from the btrfs standby", async () => {
  await sh("copy.service", "echo new >/srv/local/copy/new");
  await expect("backup", "run", "copy");
  await restore("copy", "--into", "live");
  assert.is(await sh("live.service", "stat -c %U /var/lib/live/new"), "daemon");
});

test("a directory on a mount is replaced, although the mount stops with its service", async () => {
  const mount = ["[Mount]", "What=/srv/nas/data", "Where=/mnt/shared", "Type=none", "Options=bind"];
  await expect("submit", write("mnt-shared.mount", ...mount));
  const needs = ["[Unit]", "Requires=mnt-shared.mount", "After=mnt-shared.mount"];
  const data = ["Data=/mnt/shared/shared", "DataBackup=/srv/nas/backups/shared"];
  await startFiles(
    "shared",
    "root",
    "mkdir -p /mnt/shared/shared; touch /mnt/shared/shared/started",
    ...data,
    ...needs,
  );
  await restore("live", "--into", "shared");
  assert.is(await sh("shared.service", "cat /mnt/shared/shared/new"), "new");
  assert.is((await scene.unit("mnt-shared.mount")).desired, "inactive");
  await expect("destroy", "shared", "mnt-shared.mount");
});

test("a copy that does not start or does not fit leaves the previous data", async () => {
  await sh("live.service", "touch /var/lib/live/poison");
  await expect("backup", "run", "live");
  await sh("copy.service", "echo mine >/srv/local/copy/mine");
  const attempt = async () =>
    (await refused("backup", "restore", "live", "--into=copy", "-y", "--timeout=40")).stderr;
  assert.match(await attempt(), "copy.service has its previous data");
  const state =
    "systemctl is-active copy; cat /srv/local/copy/mine; find /srv/local -maxdepth 1 -name '*.incoming-*'";
  assert.is(await sh("copy.service", state), "active\nmine");
  await sh(
    "copy.service",
    "sync; fallocate -l $(($(df -B1 --output=avail /srv/local | tail -n 1) - 60000000)) /srv/local/filler",
  );
  assert.match(await attempt(), /not enough space for the copy.*MiB required/);
  assert.is(await sh("copy.service", `rm /srv/local/filler; ${state}`), "active\nmine");
  await expect("destroy", "live", "copy");
});

test("a replica set is copied to a single server on another machine, as of a point in time", async () => {
  await startDatabase("postgresql@.service", "db");
  const { primary } = await untilInSync(scene);
  await startDatabase("postgresql.service", "staging", "local=yes", "port=5433", "failover_delay=1s");
  if ((await home("staging.service")).name === primary.host.name) await expect("move", "staging.service");
  await onPrimary("ALTER SYSTEM SET restore_command = 'cp /srv/archive-of-db/%f %p'");
  await expect("backup", "run", "db");
  await onPrimary("CREATE TABLE t AS SELECT 1 AS n");
  const time = await onPrimary("SELECT now()");
  await onPrimary("INSERT INTO t VALUES (2)");
  await expect("backup", "run", "db");
  const early = await refused("backup", "restore", "db", "--into=staging", "-y", "--time=2001-01-01 00:00Z");
  assert.match(early.stderr, "is newer than 2001");
  assert.match(await restore("db", "--into", "staging", "--time", time), / as of .* into staging.service/);
  assert.is(await onStaging(ROWS), "1");
  assert.is(await onStaging("SELECT pg_is_in_recovery(), current_setting('restore_command')"), "f|");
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
