import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openHookSet } from "../fixtures/postgresql-hook.ts";

// The verbs of the built-in hook in states that a cluster reaches only rarely. The tests share one replica set.

skipFileIf(process.getuid?.() === 0 ? missing("pg_config") : "not running as root");

const set = openHookSet();
let [primary] = set.instances;
const standbys = () => set.instances.filter((one) => one !== primary);

// These instances listen on loopback addresses.
const risksOf = async (one) =>
  (await one.call("status")).risks.filter((risk) => !risk.startsWith("listen_addresses")).join("\n");

const segmentsOf = (one) => readdirSync(`${one.pgdata}/pg_wal`).filter((name) => /^[0-9A-F]{24}$/.test(name));
const alterSystem = (one, clause) => one.sql(`ALTER SYSTEM ${clause}`, "SELECT pg_reload_conf()");

/** Stops the primary, and promotes a standby that is started with these arguments. */
async function failOver(words = []) {
  const [former, next, other] = [primary, ...standbys()];
  await former.stop();
  await next.stop();
  for (const one of [former, next]) one.start(...words);
  set.epoch++;
  for (const one of set.instances) await set.seal(one);

  const report = await set.promote((primary = next));
  await other.call("follow", primary.address, "stream");
  await former.call("follow", primary.address, "clone");
  await former.until(({ role }) => role === "standby", "status");
  await set.untilStreaming(primary, 2);

  return report;
}

test.before(async () => {
  await set.create("--max_prepared_transactions=2");
  primary.sql("CREATE TABLE t (n int)");
});

test.after(() => set.close());

test("another receiver is not taken for a standby, and ALTER SYSTEM does not make it one", async () => {
  execFileSync("install", ["-d", "-o", "postgres", `${primary.home}/received`]);

  const receiver = spawn(
    ...primary.client("pg_receivewal", "-D", `${primary.home}/received`, "--synchronous"),
    { cwd: "/", stdio: "ignore" },
  );

  try {
    alterSystem(primary, "SET synchronous_standby_names = '*'");

    const acknowledging = () =>
      primary.sql("SELECT count(*) FROM pg_stat_replication WHERE sync_priority > 0");

    await waitUntil(30_000, "the receiver counts as a standby", async () => acknowledging() === "3");
    const { required, standbys: listed } = await primary.call("status");
    assert.equal([required, listed.length], [[], 2]);

    await primary.until(({ required }) => required.length === 2, "require", ...set.disksBeside(primary));
    await waitUntil(30_000, "the receiver no longer counts", async () => acknowledging() === "2");
  } finally {
    receiver.kill("SIGKILL");
    await once(receiver, "exit");
  }
});

test("another receiver with the name of a standby is a risk, and its position does not count", async () => {
  const name = primary.sql("SELECT min(application_name) FROM pg_stat_replication");
  const words = ["-D", `${primary.home}/received`, "--synchronous", "-d", `application_name=${name}`];
  const receiver = spawn(...primary.client("pg_receivewal", ...words), { cwd: "/", stdio: "ignore" });

  try {
    const acknowledging = "SELECT count(flush_lsn) FROM pg_stat_replication WHERE sync_priority > 0";
    await waitUntil(30_000, "the receiver acknowledges", async () => primary.sql(acknowledging) === "3");
    assert.is((await primary.call("status")).standbys.length, 2);
    assert.match(await risksOf(primary), `acknowledges commits as ${name}`);
  } finally {
    receiver.kill("SIGKILL");
    await once(receiver, "exit");
  }

  await waitUntil(30_000, "the risk is gone", async () => (await risksOf(primary)) === "");
});

test("the slot of a replaced disk is dropped although its standby keeps reconnecting", async () => {
  const [kept] = set.disksBeside(primary);
  const report = await primary.call("require", kept, "feedfacefeedface");
  assert.equal([...report.required].sort(), [kept, "feedfacefeedface"].sort());

  await primary.call("require", ...set.disksBeside(primary));
  await set.untilStreaming(primary, 2);
});

test("a file with which the server would not start again is a risk", async () => {
  for (const [file, line, expected] of [
    ["pgdata/postgresql.conf", "work_mem = '64 megs'", /would not start again: .*postgresql.conf, line/],
    ["pgdata/postgresql.conf", "wal_buffers = '1 gig'", /would not start again: .*postgresql.conf, line/],
    ["pgdata/postgresql.conf", "wal_buffers = 1MB", /^$/],
    ["pgdata/postgresql.conf", "wal_level = minimal", /would not start again/],
    ["run/pg_hba.conf", "host all all nonsense", /would not start again: pg_hba.conf/],
  ]) {
    const path = file.replace("pgdata", primary.pgdata).replace(/^run/, primary.run);
    const before = readFileSync(path);
    appendFileSync(path, `${line}\n`);

    const risks = await risksOf(primary).finally(() => writeFileSync(path, before));
    assert.match(risks, expected);
  }

  assert.is(await risksOf(primary), "");
});

test("a reset that needs a restart is no risk", async () => {
  const [standby] = standbys();
  alterSystem(standby, "SET max_files_per_process = 500");
  await standby.stop();
  standby.start();
  await set.seal(standby);
  alterSystem(standby, "RESET max_files_per_process");
  await standby.call("follow", primary.address, "stream");
  assert.is(await risksOf(standby), "");
  await set.untilStreaming(primary, 2);
});

test("a commit that fails with an error is a risk", async () => {
  const rename = (from, to) => primary.sql(`UPDATE pg_proc SET proname = '${to}' WHERE proname = '${from}'`);
  rename("pg_logical_emit_message", "hidden");

  const risks = await risksOf(primary).finally(() => rename("hidden", "pg_logical_emit_message"));
  assert.match(risks, "the server refuses a commit");
});

test("a long checkpoint before a switchover does not hold up other calls", async () => {
  const checkpointer = Number(
    primary.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"),
  );
  process.kill(checkpointer, "SIGSTOP");

  const flushed = primary.call("flush");
  try {
    const waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'";
    await waitUntil(30_000, "the checkpoint is requested", async () => primary.sql(waiting) === "1");
    assert.is((await primary.call("status")).role, "primary");
  } finally {
    process.kill(checkpointer, "SIGCONT");
    await flushed;
  }
});

test("a standby that cannot start with a lower limit is promoted with the old one", async () => {
  primary.sql("BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'open'");
  const { warnings } = await failOver(["--max_prepared_transactions=0"]);
  assert.match(warnings.join(), "keeps higher ones");
  assert.is(primary.sql("COMMIT PREPARED 'open'", "TABLE t"), "1");
});

test("a standby that reloads slowly is sealed without a restart", async () => {
  const [standby] = standbys();
  const file = `${standby.pgdata}/postgresql.conf`;
  const [settings, started] = [readFileSync(file), standby.sql("SELECT pg_postmaster_start_time()")];
  await primary.stop();
  appendFileSync(file, "#\n".repeat(3_000_000));
  assert.is((await standby.call("seal")).role, "sealed");
  assert.is(standby.sql("SELECT pg_postmaster_start_time()"), started);

  writeFileSync(file, settings);
  primary.start();
  await primary.until(({ role }) => role === "detached", "status");
  await failOver();
});

test("a seal counts only for the server that was sealed", async () => {
  const [standby] = standbys();
  await set.seal(standby);
  standby.sql("SELECT pg_promote()");
  assert.is((await standby.call("follow", primary.address, "stream")).role, "foreign");

  await standby.call("follow", primary.address, "replace");
  await standby.until(({ role }) => role === "standby", "status");
  await set.untilStreaming(primary, 2);
});

test("a standby whose log is unreadable is not sealed, and can be replaced", async () => {
  const [standby] = standbys();
  await standby.stop();
  for (const name of segmentsOf(standby)) truncateSync(`${standby.pgdata}/pg_wal/${name}`);
  standby.start();

  const { problem } = await standby.until(({ role }) => role === "foreign", "seal");
  assert.match(problem, "cannot find the end of the WAL");
  assert.is((await standby.call("follow", primary.address, "replace")).problem, undefined);

  await standby.until(({ role, isClosed }) => role === "standby" && !isClosed, "status");
  await set.untilStreaming(primary, 2);
});

test("without SQL, a log that ends with its last segment file is sealed at its end", async () => {
  const [standby] = standbys();
  const switched = "SELECT lsn - '0/0', pg_walfile_name(lsn - 1) FROM pg_switch_wal() AS lsn";

  const replayed = `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_stat_replication WHERE replay_lsn < pg_current_wal_flush_lsn())
    LOOP PERFORM pg_stat_clear_snapshot(), pg_sleep(0.05); END LOOP; END $$`;

  const [end, last] = primary.sql("ALTER ROLE postgres NOLOGIN", switched, replayed).split("|");
  await standby.stop();

  for (const name of segmentsOf(standby).filter((name) => name > last)) {
    rmSync(`${standby.pgdata}/pg_wal/${name}`);
  }

  standby.start();
  const { position } = await standby.until(({ role, isClosed }) => role === "sealed" && isClosed, "seal");
  assert.ok(position >= Number(end), `${position} < ${end}`);
});

test.run();
