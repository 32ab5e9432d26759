import "../../features.ts";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../src/features/datasets/scripts/program.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { commandsOf, runCommand, runUnit } from "../../features/datasets/scripts/run-unit.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";

// The rendered units with this host's restic and PostgreSQL, without machines. PATH chooses their versions.

skipFileIf(process.getuid?.() === 0 ? missing("restic", "pg_config") : "not running as root");

const root = mkdtempSync(`${tmpdir()}/backup-programs-`);
chmodSync(root, 0o1777);
const data = `${root}/db-data`;

const env = {
  PATH: process.env["PATH"],
  RESTIC_PASSWORD: "of-the-test",
  RESTIC_REPOSITORY: `${root}/repository`,
  RESTIC_CACHE_DIR: `${root}/cache`,
  BACKUP_LOCK: `${root}/lock`,
  RESTORE_REQUEST: `${root}/request`,
};

const shell = (script, ...args) =>
  execFileSync("sh", ["-ec", script, "sh", ...args], {
    env,
    cwd: root,
    encoding: "utf8",
    stdio: "pipe",
  }).trim();

const programs = shell("pg_config --bindir");
const render = async (...args) => (await renderArgument(...args)).text;

const saver = await render(
  "backup.service",
  ["name=db", `directory=${data}`, "keep="],
  "hooks/postgresql-backup.toml",
);

const restorer = await render(
  "restore.service",
  ["name=db", `directory=${data}`],
  "hooks/postgresql-restore.toml",
);

const sql = (...statements) =>
  shell(
    `runuser -u postgres -- psql -h ${root} -p 5433 -XqAt -v ON_ERROR_STOP=1 "$@"`,
    ...statements.flatMap((text) => ["-c", text]),
  );

const count = () => sql("SELECT count(*) FROM t");
const insert = () => sql("INSERT INTO t VALUES (1)", "SELECT count(*) FROM t");

function ok({ status, said }) {
  assert.is(status, 0, said);
  return said;
}

function refused({ status, said }, reason) {
  assert.ok(status !== 0 && said.includes(reason), said);
}

let server: ReturnType<typeof spawn> | undefined;

async function start(archive = "yes") {
  const text = await render("postgresql.service", [
    "name=db",
    `mount=${root}`,
    "port=5433",
    `programs=${programs}`,
    `archive=${archive}`,
  ]);

  ok(runUnit(text, env, ["ExecStartPre"]));
  const [program, ...args] = commandsOf(text, "ExecStart")[0];
  const [uid, gid] = ["u", "g"].map((which) => Number(shell(`id -${which} postgres`)));

  server = spawn(program, [...args, "-k", root, "-h", "", "-F"], {
    uid,
    gid,
    env,
    cwd: root,
    stdio: "ignore",
  });

  await waitUntil(
    60_000,
    "PostgreSQL answers",
    async () => shell(`pg_isready -q -h ${root} -p 5433 || echo no`) === "",
  );
}

async function stop(signal = "SIGINT") {
  if (server?.kill(signal)) await once(server, "exit");
}

const save = (BACKUP_STOPPED = "no") => ok(runUnit(saver, { ...env, BACKUP_STOPPED }));
const restore = () => runUnit(restorer, env);

function verify(more = {}) {
  shell("rm -rf scratch");

  const command = [
    "sh",
    "-ec",
    programText("store").replace("/run/flotilla-verify", `${root}/turn`),
    "sh",
    "verify",
    "",
    "latest",
  ];

  return runCommand(restorer, command, {
    ...env,
    SCRATCH: `${root}/scratch`,
    SAVED_KIND: "postgresql",
    ...more,
  });
}

async function loseDisk() {
  await stop();
  shell("rm -rf db-data cache");

  const said = ok(restore());
  await start();
  return said;
}

test.after(async () => {
  await stop();
  rmSync(root, { recursive: true });
});

test("a planned move keeps every commit and setting, on any port", async () => {
  shell("restic init");
  assert.match(await loseDisk(), "starting with no data");

  sql("CREATE TABLE t (n int)");
  save();
  sql("ALTER SYSTEM SET work_mem = '7MB'");

  const rows = insert();
  await stop();
  assert.not.match(save("yes"), "data directory of the stopped server");
  assert.match(ok(verify()), /replayed the WAL.*3 databases/s);

  await loseDisk();
  assert.equal([count(), sql("SHOW work_mem")], [rows, "7MB"]);
});

test("so it does after a crash, with an unlogged table, and without a base backup", async () => {
  for (const [prepare, signal] of [
    [() => {}, "SIGINT"],
    [() => save(), "SIGQUIT"],
    [() => save() + sql("ALTER TABLE t SET UNLOGGED"), "SIGINT"],
  ]) {
    prepare();
    const rows = insert();
    await stop(signal);
    assert.match(save("yes"), "data directory of the stopped server");

    await loseDisk();
    assert.is(count(), rows);
  }

  sql("ALTER TABLE t SET LOGGED");
});

test("a gap in the WAL fails verification and restore, and the next backup closes it", async () => {
  save();
  await stop();
  await start("no");
  for (const _ of [1, 2, 3]) sql("INSERT INTO t VALUES (1)", "SELECT pg_switch_wal()", "CHECKPOINT");
  await stop();
  await start();

  const rows = insert();
  await stop();
  ok(runUnit(saver, env, ["ExecStart"]));
  refused(verify(), "postgresql-wal-gap");
  writeFileSync(env.RESTORE_REQUEST, "latest\n");
  refused(restore(), "postgresql-wal-gap");
  rmSync(env.RESTORE_REQUEST);
  await start();
  assert.match(save(), "taking a new base backup");

  refused(verify({ BACKUP_KIND: "files" }), "the restore unit require kind=postgresql");
  await loseDisk();
  assert.is(count(), rows);
});

test("a point in time holds for one request, also from the marker file", async () => {
  save();
  const [early, first] = [insert(), sql("SELECT now()")];
  const [late, last] = [insert(), sql("SELECT now()")];
  await stop();
  save("yes");
  shell("echo latest >request; echo '2099-01-01 00:00+00' >db-data.restore-time");
  refused(restore(), "did not reach 2099");
  refused(restore(), "did not reach 2099");
  assert.not.ok(existsSync(`${data}.restoring`));

  for (const [time, rows] of [
    ["", late],
    [first, early],
    [last, late],
  ]) {
    await stop();
    shell('rm -rf db-data.before-*; printf "latest\\n%s\\n" "$1" >request', time);
    ok(restore());
    await start();
    assert.is(count(), rows, time);
  }
});

test("a database of another uid opens", async () => {
  const rows = count();
  await stop();
  shell("chown -R 4242:4242 db-data");
  await start();
  assert.is(count(), rows);
});

test("a damaged old snapshot is skipped; without any listing the service does not start empty", async () => {
  const rows = count();
  shell('printf XXXX | dd conv=notrunc of="$(ls -tr repository/snapshots/* | head -n 1)"');
  assert.match(await loseDisk(), "the newest readable snapshot");
  assert.is(count(), rows);

  await stop();
  shell("rm -rf db-data cache repository/snapshots");
  refused(restore(), "backup-damaged");
});

test.run();
