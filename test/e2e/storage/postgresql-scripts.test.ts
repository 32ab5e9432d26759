import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programScripts } from "../../../src/features/datasets/scripts/program.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { missing, skipFileIf } from "../../needs.ts";

// The functions that find the programs, create databases and preserve unlogged tables, with this host's PostgreSQL.

skipFileIf(process.getuid?.() === 0 ? missing("pg_config") : "not running as root");

const programs = execFileSync("pg_config", ["--bindir"], { encoding: "utf8" }).trim();

const functions = [
  ...programScripts("postgresql-password"),
  ...["state", "databases", "unlogged"].map((part) =>
    shellScript(`features/replica-sets/scripts/postgresql/${part}.sh`),
  ),
].join("\n");

let root = "";

function run(commands, variables = {}) {
  const script = `${functions}
    run=${root} server_arguments=() role=primary is_closed='' blocked_by=''
    warn() { echo "$1"; }
    local_server() { echo "host=${root}/db user=postgres dbname=postgres"; }
    ${commands}`;

  const env = { PATH: process.env["PATH"], FLOTILLA_UNIT: "db@1.service", PG_PORT: "5432", ...variables };
  const { status, stdout, stderr } = spawnSync("bash", ["--norc", "-c", script], {
    ...{ cwd: root, encoding: "utf8", timeout: 120_000 },
    env: { ...env, PG_DIRECTORY: `${root}/db`, PG_PROGRAMS: programs },
  });

  return { status, said: (stdout + stderr).trim() };
}

function succeed(commands, variables) {
  const { status, said } = run(commands, variables);
  assert.is(status, 0, said);
  return said;
}

const read = (name) => (existsSync(`${root}/${name}`) ? readFileSync(`${root}/${name}`, "utf8") : "");
const control = (words) => `postgresql_program pg_ctl -s -D ${root}/db/pgdata -l ${root}/db/log ${words}`;

const start = (options = "") =>
  succeed(
    control(
      `start -o "-k ${root}/db -c listen_addresses= -c fsync=off -c config_file=${root}/postgresql.conf ${options}"`,
    ),
  );

const stop = () => succeed(control("stop"));

const sql = (text, PGDATABASE = "postgres") =>
  succeed(`postgresql_program psql -XAtq -v ON_ERROR_STOP=1 -h ${root}/db <<<"$text"`, { text, PGDATABASE });

const logIn = (PGUSER, PGPASSWORD, PGDATABASE = PGUSER) =>
  run(`postgresql_program psql -XAtqw -h ${root}/db -c "CREATE TABLE IF NOT EXISTS t (); DROP TABLE t"`, {
    ...{ PGUSER, PGPASSWORD, PGDATABASE },
  }).said;

function create() {
  writeFileSync(`${root}/postgresql.conf`, "");
  succeed(`(enter_new ${root}/db); postgresql_program initdb -N -E UTF8 -D ${root}/db/pgdata`);
  writeFileSync(`${root}/db/pgdata/pg_hba.conf`, "local all postgres peer\nlocal all all scram-sha-256\n");
}

function provision(passwords) {
  for (const [name, text] of Object.entries(passwords)) writeFileSync(`${root}/${name}.password`, text);
  const files = Object.keys(passwords).map((name) => `${root}/${name}.password`);
  assert.is(succeed("provision 60", { PG_DATABASE_FILES: files.join(" ") }), "");
  return read("provision-error");
}

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/postgresql-`);
  chmodSync(root, 0o755);
});

test.after.each(() => {
  if (existsSync(`${root}/db/pgdata/postmaster.pid`)) run(control("stop -m immediate"));
  rmSync(root, { recursive: true });
});

test("the data's version selects the programs; without data, only one version may be installed", () => {
  const find = () => run(`program_directories='${root}/*/bin'; find_programs ${root}/db`).said;

  const install = (version) =>
    succeed(
      `install -D /dev/stdin ${version}/bin/postgres < <(echo "echo 'postgres (PostgreSQL) ${version}.2'")`,
    );

  assert.match(find(), /^postgresql-missing: PostgreSQL was not found/);
  install(17);
  assert.is(find(), `${root}/17/bin`);

  succeed("mkdir -p db/pgdata; echo 15 >db/pgdata/PG_VERSION");
  assert.match(find(), /^postgresql-missing: .* needs PostgreSQL 15,/);

  install(15);
  assert.is(find(), `${root}/15/bin`);

  succeed("echo 17 >db/pgdata/PG_VERSION");
  assert.is(find(), `${root}/17/bin`);

  succeed("echo private >db/pgdata/PG_VERSION");
  assert.match(find(), /^postgresql-unknown: \S+ contains no version$/);

  succeed("rm -r db/pgdata");
  assert.is(find(), `${root}/15/bin`, "the default of earlier releases");

  succeed("rm -r 15");
  install(16);
  assert.match(find(), RegExp(`^postgresql-ambiguous: .* one of ${root}/16/bin, ${root}/17/bin$`));
});

test("ready learns the version of the data and the installed versions", () => {
  const version = succeed(`major_version ${programs}`);
  const script = shellScript("features/readiness/scripts/start-check.sh");
  const ask = () => succeed(`bash -c "$script" <<<"postgresql ${root}/db"`, { script });
  assert.match(ask(), RegExp(`^unknown(:\\d+)*:${version}\\b`));

  succeed("mkdir -p db/pgdata; echo 11 >db/pgdata/PG_VERSION");
  assert.match(ask(), RegExp(`^11(:\\d+)*:${version}\\b`));
});

test("each role owns its database, its password follows the file, and nothing records it", () => {
  create();
  const preload = "-c shared_preload_libraries=pg_stat_statements,auto_explain";
  start(`${preload} -c log_statement=all -c log_min_duration_statement=0 -c auto_explain.log_min_duration=0`);

  const odd = `sesame '"\\ $$ :x é`;
  assert.is(provision({ shop: `${odd}\r\nsecond line\n`, "my-wiki": "sesame2" }), "");
  assert.equal([logIn("shop", odd), logIn("my-wiki", "sesame2")], ["", ""]);
  assert.match(logIn("shop", odd, "my-wiki"), "permission denied for database");

  sql(`CREATE TABLE orders AS SELECT 1; GRANT CONNECT ON DATABASE shop TO PUBLIC`, "shop");

  assert.is(provision({ shop: "sesame3\n" }), "");
  assert.match(logIn("shop", odd), "password authentication failed");
  assert.equal([logIn("shop", "sesame3"), logIn("my-wiki", "sesame2")], ["", ""]);
  assert.is(sql("TABLE orders", "shop"), "1");
  assert.is(sql("SELECT has_database_privilege('my-wiki', 'shop', 'CONNECT')"), "t");

  const statements = sql("CREATE EXTENSION pg_stat_statements; SELECT query FROM pg_stat_statements");
  assert.not.match(statements + read("db/log"), /sesame|736573616d65/);
});

test("an existing database keeps its owner and rights, and an interrupted creation is completed", () => {
  create();
  start();
  sql("CREATE DATABASE old; CREATE ROLE half LOGIN; CREATE DATABASE half OWNER half ALLOW_CONNECTIONS false");
  assert.is(provision({ old: "a", half: "b" }), "");
  assert.is(sql("SELECT datdba::regrole, datacl FROM pg_database WHERE datname = 'old'"), "postgres|");
  assert.is(logIn("half", "b"), "");
  assert.match(logIn("old", "a", "half"), "permission denied for database");
});

test("a failure is recorded without the password, and does not fail the caller", () => {
  create();
  start("-c max_prepared_transactions=1");
  assert.match(provision({ shop: "\nsesame" }), "the first line of shop.password is empty");
  assert.is(run("check_database_files", { PG_DATABASE_FILES: `${root}/shop.password` }).status, 1);
  assert.is(sql("SELECT to_regrole('shop')"), "");

  sql("CREATE ROLE shop LOGIN; BEGIN; ALTER ROLE shop CREATEDB; PREPARE TRANSACTION 'open'");
  assert.match(provision({ shop: "sesame" }), "lock timeout");
  assert.not.match(read("provision-error") + read("db/log"), /sesame|736573616d65/);

  sql("ROLLBACK PREPARED 'open'");
  const retry = () => succeed("retry_provision", { PG_DATABASE_FILES: `${root}/shop.password` });
  assert.match(retry(), /^cannot create the databases .*lock timeout/);

  // On a busy host, an attempt may run out of time.
  for (let attempt = 0; attempt < 5 && existsSync(`${root}/provision-error`); attempt++) {
    succeed("touch -d '2 minutes ago' provision-error");
    retry();
  }

  assert.is(retry(), "");
  assert.is(logIn("shop", "sesame"), "");
});

/** As the first start of an instance does. */
function recover() {
  succeed(`"\${as_postgres[@]}" touch db/pgdata/standby.signal`);
  start();
  sql("SELECT pg_promote()");
}

test("the rows of unlogged tables survive a conversion, in every database", () => {
  create();
  start();

  const odd = "-my 'é\" db";
  sql(`CREATE DATABASE "${odd.replace('"', '""')}"`);
  sql(`CREATE UNLOGGED TABLE "My Cache" AS SELECT 7 AS n`, odd);

  sql(`CREATE UNLOGGED TABLE vacant (id int PRIMARY KEY); CREATE UNLOGGED TABLE scratch (id int);
    CREATE UNLOGGED TABLE hen (id serial PRIMARY KEY, egg int, vacant int REFERENCES vacant);
    CREATE UNLOGGED TABLE egg (id int PRIMARY KEY, hen int REFERENCES hen);
    ALTER TABLE hen ADD CONSTRAINT laid FOREIGN KEY (egg) REFERENCES egg DEFERRABLE; COMMENT ON CONSTRAINT laid ON hen IS 'first';
    INSERT INTO hen DEFAULT VALUES; INSERT INTO egg VALUES (1, 1);
    CREATE TABLE parts (id int) PARTITION BY LIST (id); CREATE UNLOGGED TABLE part PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (3);
    CREATE UNLOGGED SEQUENCE tickets; SELECT setval('tickets', 41)`);

  const keys =
    "SELECT conname, pg_get_constraintdef(oid), obj_description(oid) FROM pg_constraint WHERE contype = 'f' ORDER BY 1";

  const before = sql(keys);
  stop();

  const said = succeed("preserve_unlogged");
  const warnings = read("warnings").trim();
  assert.ok(said.endsWith(warnings), said);

  const [converted, remaining] = warnings.split("\n").map((line) => line.split(": ")[1].split(", ").sort());
  assert.equal(converted, [
    `"-my 'é"" db".public."My Cache"`,
    ...["egg", "hen", "part", "vacant"].map((name) => `postgres.public.${name}`),
  ]);
  assert.equal(remaining, ["postgres.public.scratch"]);
  assert.is(succeed("expire_unlogged_warnings; cat warnings"), warnings);
  assert.is(succeed("touch -d '2 days ago' warnings; expire_unlogged_warnings; cat warnings"), "");

  recover();
  assert.is(sql(`TABLE "My Cache"`, odd), "7");
  assert.is(sql("SELECT hen, (TABLE parts), nextval('hen_id_seq'), nextval('tickets') FROM egg"), "1|3|2|42");
  assert.is(sql(keys), before);
});

test("a conversion that cannot keep the rows names the tables, and loses nothing", () => {
  create();
  start();

  sql(`CREATE UNLOGGED TABLE parent (id int PRIMARY KEY); CREATE UNLOGGED TABLE child (id int REFERENCES parent);
    SET session_replication_role = replica; INSERT INTO child VALUES (1)`);

  stop();
  const full = run("df() { echo 1000; }; preserve_unlogged");
  assert.equal([full.status, /free \d+ MiB .* postgres.public.child/.test(full.said)], [1, true], full.said);

  const { status, said } = run("preserve_unlogged");
  assert.is(status, 1);
  assert.match(
    said,
    /postgresql-unlogged: .* postgres.public.child, postgres.public.parent .*violates foreign key/,
  );

  start();
  assert.is(sql("TABLE child"), "1");
});

test("a database without unlogged tables causes no warning", () => {
  create();
  assert.equal([succeed("preserve_unlogged"), read("warnings")], ["", ""]);
});

test("the password of postgres follows its file", () => {
  create();
  start();

  const PG_PASSWORD_FILE = `${root}/password`;
  const verifier = () => sql("SELECT rolpassword FROM pg_authid WHERE rolname = 'postgres'");
  assert.is(verifier(), "");

  writeFileSync(PG_PASSWORD_FILE, "it's $ecret\r\n");
  succeed("provision 60", { PG_PASSWORD_FILE });
  assert.is(read("provision-error"), "");
  assert.match(verifier(), /^SCRAM-SHA-256/);
  assert.not.match(read("db/log"), "ecret");

  writeFileSync(PG_PASSWORD_FILE, "\n");
  assert.match(run("check_database_files", { PG_PASSWORD_FILE }).said, "first line of password is empty");
});

test.run();
