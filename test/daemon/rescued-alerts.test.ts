// A rescue replaces the data directory and the replicated state, in which open alerts are recorded.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReplica } from "../../src/core/cluster/apply.ts";
import { openDisk } from "../../src/core/raft/disk.ts";
import { replayLog } from "../../src/core/raft/log-file.ts";
import { found } from "../../src/daemon/member.ts";
import { openNotifier } from "../../src/daemon/monitor/notifier.ts";
import { silentLog } from "../../src/util/log.ts";
import { shellScript } from "../../src/util/shell-script.ts";
import { leading } from "../core/leader/leading.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-`);
const received: string[] = [];

const server = createServer(async (request, response) => {
  const { notifications } = await json(request);
  received.push(...notifications.map(({ kind, status }) => `${kind} ${status}`));
  response.writeHead(204).end();
});

await once(server.listen(0, "127.0.0.1"), "listening");
const webhook = { url: `http://127.0.0.1:${server.address().port}/`, headers: {}, label: "harbour" };
test.before.each(() => void received.splice(0));

test.after(() => {
  server.close();
  rmSync(directory, { recursive: true });
});

async function notifyFor40Seconds(cluster, dataDirectory: string): Promise<void> {
  const options = { ...cluster, log: silentLog, leading: () => cluster };
  const { check, checkQuorum, deliver, save } = await openNotifier(webhook, openDisk(dataDirectory), options);
  for (let turn = 0; turn < 10; turn++) {
    for (const work of [check, checkQuorum, deliver, save]) await work();
    await cluster.pass(4_000);
  }
}

test("the survivor resolves its alert about the quorum", async () => {
  const data = `${directory}/survivor`;
  const cluster = await leading("m1");
  const { status } = cluster.consensus;
  cluster.consensus.status = () => ({ ...status(), leader: undefined });
  await notifyFor40Seconds(cluster, data);
  assert.ok(received.includes("no-quorum firing"));

  writeFileSync(`${data}/identity.json`, "{}");
  const script = shellScript("bootstrap/scripts/set-data-aside.sh", { DATA_DIRECTORY: data });
  execFileSync("sh", ["-c", script, "sh", `${directory}/aside`]);
  await notifyFor40Seconds(await leading("m1"), data);
  assert.ok(received.includes("no-quorum resolved"));
});

test("the cluster's incidents are continued from a recent state, but not from an old snapshot", async () => {
  const old = await leading("m1", "m2");
  old.cutOff("m2");
  await notifyFor40Seconds(old, `${directory}/old`);
  assert.equal(received.splice(0), ["machine-unavailable firing"]);

  const incidentsAfter = async (ageMs: number) => {
    const config = { data_dir: `${directory}/${ageMs}`, name: "m1", cluster: "rescued" };
    await found(config, { state: old.replica.state, savedAt: Date.now() - ageMs });

    const replica = createReplica(old.clock);
    await replayLog(openDisk(config.data_dir), replica);
    return replica.state.incidents;
  };

  assert.is((await incidentsAfter(86_400_000)).size, 0);

  const rescued = await leading("m1");
  for (const [key, incident] of await incidentsAfter(60_000)) {
    rescued.replica.state.incidents.set(key, incident);
  }

  await notifyFor40Seconds(rescued, `${directory}/new`);
  assert.equal(received, ["machine-unavailable resolved"]);
});

test.run();
