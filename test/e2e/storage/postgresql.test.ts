import "../../features.ts";
import { mkdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../../src/template/settings.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";

// The template postgresql.service with its hooks, by hand on a machine without Flotilla.

const rig = await openTestRig(import.meta.url, { machines: 1, packages: postgresqlPackages });
const [machine] = rig.machines as [Machine];
const unit = "app-postgresql.service";
const directory = "/mnt/data/app-postgresql-data";
const programs = await postgresqlPrograms(machine);
const shell = (script: string, ...args: string[]) => machine.exec("sh", "-ec", script, "sh", ...args);

const sql = async (...statements: string[]) =>
  (
    await shell('runuser -u postgres -- psql -XqAt "$@"', ...statements.flatMap((text) => ["-c", text]))
  ).trim();

const said = (name = unit) => shell('journalctl --sync; journalctl -u "$1" -n 30 -o cat', name);

/** Renders a template, and gives the unit to the machine's systemd. */
async function install(template: string, sets: readonly string[], hook?: string): Promise<string> {
  const { name, text } = await renderArgument(template, sets, hook && `hooks/${hook}.toml`);
  await shell('printf %s "$2" >"/etc/systemd/system/$1"; systemctl daemon-reload', name, text);
  return text;
}

test.before(async () => {
  mkdirSync(`${rig.storage.directory}/data`);
  await install("bind.mount", ["what=/srv/nas/data"]);

  await shell(
    `mkdir -p /run/flotilla-files/${unit}; cd /run/flotilla-files/${unit}; echo harbour >password; echo quay >shop.password`,
  );
});

test("the first start makes the database, with its password; the next one keeps it", async () => {
  const sets = ["password=password", "archive=yes", "databases=shop"];
  const text = await install("postgresql.service", sets);
  await shell(`systemctl start ${unit} || { journalctl -u ${unit} >&2; exit 1; }`);
  await sql("CREATE TABLE visits (seen INT)", "INSERT INTO visits VALUES (1)");

  const overTheNetwork = (password: string) =>
    shell('PGPASSWORD=$1 psql -h "$2" -U postgres -XAtc "SHOW fsync"', password, machine.address);

  assert.is((await overTheNetwork("harbour")).trim(), "on");

  await overTheNetwork("wrong").then(
    () => assert.unreachable("with a wrong password"),
    (error) => assert.match(String(error), "password authentication failed"),
  );

  await shell('PGPASSWORD=quay psql -h "$1" -U shop -Xc "CREATE TABLE orders ()"', machine.address);
  await shell(/^HealthCheck=exec:(.*)$/m.exec(text)?.[1] ?? "false");
  assert.is((await said()).match(/FATAL/g)?.length, 1, "of the wrong password alone");

  await shell(`systemctl restart ${unit}`);
  assert.is(await sql("SELECT seen FROM visits"), "1");
});

test("what a lost machine left does not keep it from starting; a server that has the database does", async () => {
  const pidFile = `${directory}/pgdata/postmaster.pid`;
  await shell(`systemctl kill --signal=KILL ${unit}; systemctl stop ${unit}; test -e ${pidFile}`);

  // The number is that of another process of the same user here: PostgreSQL alone would take it for a server.
  await shell(
    `systemd-run --quiet --unit=other --uid=postgres sleep 1000; sed -i "1s/.*/$(systemctl show -P MainPID other)/" ${pidFile}; systemctl start ${unit}`,
  );

  assert.is(await sql("SELECT seen FROM visits"), "1");
  await shell(`systemctl stop other ${unit}`);

  const byHand = `runuser -u postgres -- ${programs}/pg_ctl -D ${directory}/pgdata`;
  await shell(`systemctl start mnt-data.mount; ${byHand} -o "-p 5433" -l /tmp/log -w start >/dev/null`);
  await shell(`! systemctl start ${unit}; systemctl stop ${unit}; test -e ${pidFile}`);
  assert.match(await said(), /postgresql-running: process \d+ is still using the database/);
  await shell(`${byHand} -w stop`);
});

test("data of another version, and what is no database, stay as they are", async () => {
  const version = `${directory}/pgdata/PG_VERSION`;
  const present = (await shell(`cat ${version}`)).trim();
  await shell(`echo 11 >${version}; ! systemctl start ${unit}; systemctl stop ${unit}`);
  assert.match(await said(), /postgresql-missing: .* needs PostgreSQL 11/);

  await shell(`rm ${version}; ! systemctl start ${unit}; systemctl stop ${unit}`);
  assert.match(await said(), "postgresql-unknown");

  await shell(`echo ${present} >${version}; chown postgres: ${version}; systemctl start ${unit}`);
  assert.is(await sql("SELECT seen FROM visits"), "1");
});

test("backups: the database as it was last, or at a moment between two of them", async () => {
  const repository = ["environment_file=/etc/restic.env", "repository=/srv/nas/backups"];
  const sets = ["name=app-postgresql", `directory=${directory}`, ...repository];

  await shell(
    "umask 077; echo RESTIC_PASSWORD=by-hand >/etc/restic.env; RESTIC_PASSWORD=by-hand restic init -r /srv/nas/backups",
  );

  await install("backup.service", sets, "postgresql-backup");
  await install("restore.service", sets, "postgresql-restore");
  await install("postgresql.service", [`programs=${programs}`, "archive=yes", "restore=yes"]);

  const backUp = () =>
    shell(
      "systemctl start app-postgresql-backup || { journalctl -u app-postgresql-backup -n 30 -o cat >&2; exit 1; }",
    );

  await backUp();
  await sql("INSERT INTO visits VALUES (2)");

  const moment = await sql("SELECT pg_sleep(0.1)", "SELECT now()");
  await sql("SELECT pg_sleep(0.1)", "INSERT INTO visits VALUES (3)");

  // A new copy is due: this snapshot has the old one still, and all until the new one is there.
  await shell(`touch -d "2 days ago" ${directory}/copy`);
  await backUp();

  const all = "SELECT string_agg(seen::text, ' ') FROM visits";
  const restore = "/run/flotilla-restore/app-postgresql-restore.service";
  await shell(`mkdir -p /run/flotilla-restore; echo latest >${restore}`);

  await shell(
    `systemctl stop ${unit}; systemctl start mnt-data.mount; echo "$1" >${directory}.restore-time`,
    moment,
  );

  await shell(
    `systemctl start ${unit} || { journalctl -u app-postgresql-restore -n 30 -o cat >&2; exit 1; }`,
  );

  assert.is(await sql(all), "1 2");

  const loseAll = () =>
    shell(
      `systemctl stop ${unit}; systemctl start mnt-data.mount; rm -rf ${directory}; systemctl start ${unit}`,
    );

  await loseAll();
  assert.is(await sql(all), "1 2 3");

  // The second one makes a new copy, which takes the place of the old one with the third.
  await backUp();
  await shell(`touch -d "2 days ago" ${directory}/copy`);
  await backUp();
  await sql("INSERT INTO visits VALUES (4)");
  await backUp();
  await shell(`test ! -e ${directory}/copy.new`);
  await loseAll();
  assert.is(await sql(all), "1 2 3 4");
  await machine.exec("systemctl", "stop", unit);
});

test.run();
