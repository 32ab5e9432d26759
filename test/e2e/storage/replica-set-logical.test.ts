import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openReplicaScene } from "../fixtures/replica-scene.ts";
import { signalReceiver, sqlOn, untilInSync } from "../fixtures/replica-set.ts";

// Logical slots on PostgreSQL 17, with a consumer on this host. replica-set-warnings.test.ts has the older versions.

const { scene, ledger, start } = await openReplicaScene(import.meta.url, "[lease]\nttl_ms = 8000\n", {
  releases: ["trixie"],
});

const { rig, expect } = scene;
const startLogical = (more = "") => start("fencing=standbys", `arguments=-c wal_level=logical${more}`);

/** Reads the slot from whichever machine is the primary, and records the rows of the ledger. */
function startConsumer() {
  const received = new Set();
  const hosts = rig.machines.map(({ address }) => address).join();
  const database = `host=${hosts} user=postgres dbname=postgres target_session_attrs=primary connect_timeout=2 tcp_user_timeout=3000`;
  const options = ["-d", database, "--slot=changes", "--start", "--no-loop", "-f-", "-F1", "-s1"];
  let [child, isStopped] = [undefined, false];

  const running = (async () => {
    for (; !isStopped; await sleep(200)) {
      child = spawn("pg_recvlogical", options, { stdio: ["ignore", "pipe", "ignore"] });
      createInterface(child.stdout).on("line", (line) => {
        const id = /^table public\.ledger: INSERT: id\[bigint\]:(-?\d+)/.exec(line)?.[1];
        if (id) received.add(id);
      });

      await once(child, "close");
    }
  })();

  const stop = () => {
    isStopped = true;
    child.kill("SIGKILL");
    return running;
  };

  return { received, stop };
}

let consumer: ReturnType<typeof startConsumer>;

/** The last row from before the slot. */
let first = 0;

/** The consumer receives every row that the primary has, and no other one. */
async function expectSameRows() {
  const host = await ledger.untilWriting();
  const rows = async () => (await sqlOn(host, `SELECT id FROM ledger WHERE id > ${first}`)).split("\n");
  const committed = await rows();

  await waitUntil(40_000, "all rows are received", async () =>
    committed.every((id) => consumer.received.has(id)),
  );

  const received = [...consumer.received].filter((id) => id < 0 || Number(id) > first);
  await ledger.untilWriting();

  const present = new Set(await rows());
  assert.equal(
    received.filter((id) => !present.has(id)),
    [],
  );
}

const warnings = async () =>
  (await scene.client().units()).units.flatMap(({ replication }) => replication?.warnings ?? []).join("\n");

const untilCopied = async () => {
  await untilInSync(scene);
  await waitUntil(60_000, "the standbys have the slot", async () => (await warnings()) === "");
};

test.after(() => Promise.all([ledger.stop(), consumer?.stop()]));

test("a slot that a switchover would lose is reported, and the switchover is refused", async () => {
  await startLogical(" -c max_connections=120");
  const host = await ledger.untilWriting();
  await sqlOn(host, "SELECT pg_create_logical_replication_slot('plain', 'test_decoding')");

  await sqlOn(
    host,
    "SELECT pg_create_logical_replication_slot('changes', 'test_decoding', failover => true)",
  );

  first = Number(await sqlOn(host, "SELECT max(id) FROM ledger")) + 10;
  await waitUntil(30_000, "both slots are named", async () => {
    const text = await warnings();
    return /slot plain .*without failover/.test(text) && /no usable copy of logical slot changes/.test(text);
  });

  const { code, stderr } = await scene.ctl(["switchover", "db"]);
  assert.is(code, 1);
  assert.match(stderr, /Error: .*logical slot changes/);
});

test("the consumer misses nothing after a switchover, and the former primary keeps no slot of its own", async () => {
  consumer = startConsumer();
  const { primary } = await untilInSync(scene);
  await waitUntil(60_000, "the standbys have the slot", async () => !(await warnings()).includes("changes"));

  const { code, stderr } = await scene.ctl(["switchover", "db"]);
  assert.is(code, 0, stderr);
  assert.is(stderr.match(/Warning: .*slot plain/g)?.length, 1, stderr);
  await expectSameRows();

  await untilCopied();
  const slots = "SELECT slot_name, synced FROM pg_replication_slots";
  await waitUntil(
    60_000,
    "only the copy is left",
    async () => (await sqlOn(primary.host, slots)) === "changes|t",
  );

  await expect("switchover", "db", primary.host.name);
  await expectSameRows();
});

test("the consumer receives no change that a power cut loses, and misses none", async () => {
  await untilCopied();
  const { primary, standbys } = await untilInSync(scene);
  for (const { host } of standbys) {
    await primary.host.exec("sh", "-c", `ip rule add to ${host.address} ipproto tcp sport 5432 blackhole`);
  }

  await sqlOn(primary.host, "SET synchronous_commit = local", "INSERT INTO ledger VALUES (-1)");
  await sleep(2_000);
  await primary.host.vanish();
  await expectSameRows();
  assert.not(consumer.received.has("-1"));

  await primary.host.boot();
  await untilCopied();
});

test("a standby that stops receiving does not block the consumer", async () => {
  const [{ host }] = (await untilInSync(scene)).standbys;
  await signalReceiver(host, "STOP");
  await expectSameRows().finally(() => signalReceiver(host, "CONT"));
});

test("a change of the definition keeps the slot, and a limit that cannot be lowered is reported", async () => {
  await untilCopied();
  await startLogical();
  await expectSameRows();
  await waitUntil(30_000, "the limit is named", async () => /max_connections is 120/.test(await warnings()));
});

test.run();
