import "../../features.ts";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../src/features/datasets/scripts/program.ts";
import { builtInHookScript } from "../../../src/features/replica-sets/scripts.ts";
import { missing, skipFileIf } from "../../needs.ts";

// The scripts run as root, on files that a service's user has prepared. Stand-in programs report how they were run.

skipFileIf(process.getuid?.() === 0 ? missing("pg_config") : "not running as root");

const SECRET = "of-the-repository";
const postgres = Number(execFileSync("id", ["-u", "postgres"]));

let root = "";
const prepare = (script) => execFileSync("sh", ["-ec", script], { cwd: root, encoding: "utf8" });
const read = (name) => (existsSync(`${root}/${name}`) ? readFileSync(`${root}/${name}`, "utf8") : "");

/** A program that records its user, arguments and environment in `seen`. */
const standIn = (path, script = "") =>
  writeFileSync(
    `${root}/${path}`,
    `#!/bin/sh\n{ echo "ran ${path} as $(id -u): $*"; env; } >>${root}/seen\n${script}\n`,
    { mode: 0o755 },
  );

const usersOf = (path) => [
  ...new Set([...read("seen").matchAll(RegExp(`^ran ${path} as (\\d+)`, "gm"))].map(([, id]) => Number(id))),
];

/** Runs a script in db/, and checks that the secret stays secret and that private/ stays as it is. */
function run(shell, script, args, variables = {}) {
  const describe = () => prepare("find private -printf '%p %u %m %s %T@\\n'");
  const before = describe();

  const env = {
    ...{ PATH: `${root}/bin:${process.env["PATH"]}`, RESTIC_PASSWORD: SECRET, BACKUP_TAG: "db" },
    ...{ BACKUP_DIRECTORY: `${root}/db`, BACKUP_LOCK: `${root}/lock`, ...variables },
  };

  const options = { cwd: `${root}/db`, env, encoding: "utf8", timeout: 60_000 };
  const { status, stdout, stderr } = spawnSync(shell, ["-ec", script, "sh", ...args], options);
  assert.not.match(read("seen") + stdout + stderr, SECRET);
  assert.is(describe(), before, "root's files have changed");
  return { status, said: stdout + stderr };
}

const call = (program, kind, ...args) => run("sh", programText(program, kind), args);

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/privileges-`);
  chmodSync(root, 0o755);

  prepare(`mkdir bin db db/bin db/pgdata; mkdir -m 700 private; install -m 666 /dev/null seen
    for line in 1 2 3 4 5; do echo ${SECRET}; done >private/file
    echo 15 >db/pgdata/PG_VERSION; : >db/pgdata/postmaster.pid
    echo "$PWD/db/bin/postgres \\"-D\\"" >db/pgdata/postmaster.opts; chown -R postgres: db`);
});

test.after.each(() => rmSync(root, { recursive: true }));

for (const shell of ["sh", "bash"]) {
  test(`${shell}: a confined program has no privilege, variable or descriptor of its caller`, () => {
    const confined = (...args) =>
      spawnSync(shell, ["-ec", `exec 8>a 9>b; ${programText("request")}`, "sh", "confined", ...args], {
        cwd: root,
        env: { PATH: process.env["PATH"], RESTIC_PASSWORD: "of-the-test" },
        encoding: "utf8",
      });

    assert.is(confined("4242:4243", "id").stdout, "uid=4242 gid=4243 groups=4243\n");
    assert.is(confined("postgres", "id").stdout, spawnSync("id", ["postgres"]).stdout.toString());
    assert.match(confined("postgres", "env").stdout, /^PATH=.*\nLC_ALL=C\n$/);
    assert.match(confined("postgres", "cat", "/proc/self/status").stdout, /CapEff:\s0+\n.*NoNewPrivs:\s1/s);
    assert.is(confined("postgres", "sh", "-c", "cd /proc/$$/fd; ls 1 8 9").stdout, "1\n");
    assert.is(confined("postgres", "sh", "-c", "exit 7").status, 7);

    const unknown = confined("no-such-user", "echo", "ran");
    assert.equal([unknown.status, unknown.stdout], [1, ""]);
  });
}

test("PostgreSQL's programs get the settings of libpq, but no credentials of the repository", () => {
  standIn("db/bin/psql");
  const args = ["postgresql_before"];
  run("sh", programText("save", "postgresql"), args, { PGPASSWORD: "of the 'database'" });
  assert.equal(usersOf("db/bin/psql"), [postgres]);
  assert.match(read("seen"), "PGPASSWORD=of the 'database'");
});

for (const kind of ["postgresql", "postgresql-replicated"]) {
  for (const file of ["PG_VERSION", "postmaster.pid"]) {
    test(`${kind}: a link at ${file} does not reveal a file of root`, () => {
      standIn("db/bin/psql");
      prepare(`ln -sf "$PWD/private/file" db/pgdata/${file}`);

      const { status, said } = call("save", kind, "hook", kind, "before");
      assert.is.not(status, 0);
      assert.match(said, "Permission denied");
    });
  }
}

for (const shell of ["sh", "bash"]) {
  for (const field of ["Bytes per WAL segment", "Latest checkpoint location"]) {
    test(`${shell}: "${field}" is not evaluated`, () => {
      prepare("mkdir db/copy; touch db/copy/backup_manifest");
      for (const value of [`PATH[$(touch ${root}/private/marker)]`, "RESTIC_PASSWORD"]) {
        const lines = {
          "Database cluster state": "shut down",
          "Bytes per WAL segment": "16777216",
          "Latest checkpoint location": "0/28",
          [field]: `0+${value}`,
        };

        const text = Object.entries(lines).map((line) => line.join(": "));
        standIn("db/bin/pg_controldata", `echo '${text.join("\n")}'`);

        const script = programText("save", "postgresql").replace(
          /"\$@" <.*$/,
          "pg_locate pgdata pgdata/postmaster.opts; pg_is_archived || pg_covers 0",
        );
        assert.is.not(run(shell, script, []).status, 0);
        assert.equal(usersOf("db/bin/pg_controldata"), [postgres]);
      }
    });
  }
}

test("the WAL of a replica set's snapshot is not moved through a link", () => {
  writeFileSync(
    `${root}/bin/restic`,
    `#!/bin/sh\necho '"short_id":"aa" "short_id":"bb"'; cd ${root}; mkdir -p previous$PWD/db/copy previous$PWD/db/wal
    echo 15 >previous$PWD/db/copy/PG_VERSION`,
    { mode: 0o755 },
  );

  prepare(`cd db; mkdir bridge copy; touch bridge/segment copy/backup_manifest; ln -s ../private wal`);
  const args = ["postgresql_replicated_restore", root, "2001-01-01"];
  const { said } = run("sh", programText("store"), args, { id: "bb" });
  assert.match(said, "Permission denied");
});

test("a restored directory that is a link is not given to the service", () => {
  prepare("mkdir staging private/copy; echo 15 >private/copy/PG_VERSION; ln -s ../private staging/db");
  const script = `cd ${root}/staging/db; ${programText("restore", "postgresql")}`;
  assert.match(run("sh", script, ["postgresql_restore", `${root}/staging`, ""]).said, "backup-link");
});

test("the server's first start runs and writes nothing as root", () => {
  prepare("rm -r db/pgdata");
  standIn("bin/postgres", "echo 15");
  standIn("bin/initdb", `mkdir "$2"; ln -s ${root}/private/file "$2/pg_hba.conf"`);
  assert.match(call("postgresql-start", "files", "prepare", `${root}/db`, `${root}/bin`).said, "denied");
  assert.equal(usersOf("bin/postgres"), [postgres]);
});

test("a start follows root's links to the data directory, but not those of postgres", () => {
  standIn("bin/postgres", "echo 15");
  const start = (path) => call("postgresql-start", "files", "prepare", `${root}/${path}`, `${root}/bin`);
  prepare("ln -s ../private db/link; chown -h postgres db/link");
  assert.match(start("db/link").said, "data-link");

  prepare("mkdir private/pgdata; touch private/pgdata/PG_VERSION private/pgdata/postmaster.pid");
  assert.match(start("db/link").said, "data-link");

  prepare("ln -s db first; ln -s ../db db/second");
  assert.equal(start("first//second"), { status: 0, said: "" });

  prepare("rm -r db/pgdata; ln -s ../private/pgdata db/pgdata");
  assert.match(start("db").said, "Permission denied");
});

/** Runs commands among the functions of the replica set's hook. */
function inHook(commands, directory = "db") {
  const functions = builtInHookScript().text.replace(/^case \$1 in\n {2}serve.*/ms, "");
  return run("bash", `${functions}\nunset RESTIC_PASSWORD; run=${root}; ${commands}`, [], {
    ...{ FLOTILLA_UNIT: "db@1.service", FLOTILLA_EPOCH: "2", FLOTILLA_DATA: "d", PG_PORT: "5433" },
    ...{ PG_DIRECTORY: `${root}/${directory}`, PG_PROGRAMS: `${root}/bin` },
  });
}

test("a replica set signals no process of root that postmaster.pid names", async () => {
  const bystander = spawn("sleep", ["600"]);
  const ended = once(bystander, "exit");

  try {
    prepare(`mkdir db.replica; echo ${bystander.pid} >db/pgdata/postmaster.pid
      ln -s "$(pg_config --bindir)/pg_ctl" bin`);

    const { said } = inHook(
      "load_state; role=detached data=d has_own_slots=; follow 127.0.0.1 stream <<<secret",
    );
    assert.match(said, "Operation not permitted");
  } finally {
    bystander.kill();
  }

  assert.equal(await ended, [null, "SIGTERM"]);
});

test("a replica set's rebuild neither evaluates output nor follows links as root", () => {
  standIn("bin/pg_controldata", `echo 'Bytes per WAL segment: PATH[$(touch ${root}/private/marker)]'`);
  prepare("touch db/pgdata/backup_label; mkdir db/pgdata/pg_wal");
  assert.is.not(inHook("set +u; has_contiguous_wal").status, 0);

  standIn("bin/postgres");
  prepare(`mkdir db.replica; cp -a db db.staged; ln -s ../private/marker db.staged/.staged; touch pgpass`);
  assert.match(inHook("server_arguments=(); rebuild staged 2 d").said, "Permission denied");
});

test("a replica set's state is neither read nor written through a link of postgres", () => {
  prepare(`cp private/file private/state; mkdir db/a.replica; ln -s ../../private/file db/a.replica/state
    ln -s ../private db/b.replica; ln -s ../private/file db/c.flotilla-stay; chown -hR postgres db; mkdir db/c.replica`);

  for (const directory of ["db/a", "db/b"]) {
    assert.is.not(inHook('load_state; echo "$disk"', directory).status, 0);
    assert.is.not(
      inHook("disk=1 promised=1 epoch=1 complete=yes data=d born=1; save_state", directory).status,
      0,
    );
  }

  assert.is.not(inHook("load_state; role=detached data=d; promote a b <<<secret", "db/c").status, 0);
});

test("MariaDB's dump is not written through a link, and a failed dump replaces nothing", () => {
  standIn("bin/mariadb-dump", "echo complete");
  prepare("ln -s ../private/file db/dump.sql.new; ln -s ../private db/dump.sql");

  const dump = () => run("sh", programText("save", "mariadb"), ["mariadb_before"], { MYSQL_PWD: "its own" });
  assert.is(dump().status, 0);
  assert.match(read("seen"), "MYSQL_PWD=its own");

  standIn("bin/mariadb-dump", "echo partial; exit 2");
  assert.is.not(dump().status, 0);
  assert.is(read("db/dump.sql"), "complete\n");
});

test("Redis loads a snapshot as the owner of the live directory, and never as root", () => {
  standIn("bin/redis-server", "while [ -e log ]; do sleep 0.1; done");
  standIn(
    "bin/redis-cli",
    `grep -q '^ran bin/redis-server' ${root}/seen && echo PONG; [ $3 != SHUTDOWN ] || rm log`,
  );

  for (const [owner, user] of [
    [4242, 4242],
    [0, 65534],
  ]) {
    prepare(`chown ${owner} db; mkdir -p scratch/db; : >seen`);
    run("sh", `cd ${root}/scratch/db; ${programText("store")}`, ["redis_verify", `${root}/scratch`]);
    assert.equal([usersOf("bin/redis-server"), usersOf("bin/redis-cli")], [[user], [user]]);
  }
});

test("redis-cli runs as the user of the server that names its address", async () => {
  standIn("bin/redis-cli", "echo OK");
  prepare("cp /bin/bash bin/redis-server");

  const options = { cwd: `${root}/db`, uid: 4242, gid: 4242, argv0: "redis-server unixsocket:/its/socket" };
  const server = spawn(`${root}/bin/redis-server`, [], options);
  try {
    await once(server, "spawn");
    const { status } = run("sh", programText("save", "redis"), ["redis_after"], { REDISCLI_AUTH: "its own" });
    assert.is(status, 0);
    assert.match(read("seen"), /^ran bin.redis-cli as 4242: -s .its.socket.*REDISCLI_AUTH=its own/s);
  } finally {
    server.kill();
  }
});

test.run();
