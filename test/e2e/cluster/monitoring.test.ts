import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { ownConfig } from "../../tools/rig/own-config.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 3 });
const LIMIT_MS = 60_000;
const received = [];
let requests = 0;

// The first request is refused, so that a retry is needed.
const receiver = createServer(async (request, response) => {
  const { notifications } = await json(request);
  if (++requests > 1) received.push(...notifications);
  response.writeHead(requests > 1 ? 204 : 503).end();
}).unref();

await once(receiver.listen(0, rig.hostAddress), "listening");
const webhook = `[webhook]\nurl = "http://${rig.hostAddress}:${receiver.address().port}/"\n`;
const { client, ctl, expect, home } = await bootstrapCluster(rig, () => {}, {}, webhook);
const [m1, m2, m3] = rig.machines;

const untilNotified = (kind) =>
  waitUntil(LIMIT_MS, `the webhook gets ${kind}`, async () => received.some((one) => one.kind === kind));

const onTargets = (script) => Promise.all([m2, m3].map((machine) => machine.exec("sh", "-ec", script)));

test("ready checks the program, the user and /run on the target", async () => {
  const install = "cp /bin/sleep /usr/local/bin/app; useradd app";
  const file = `${rig.directory}/app.service`;
  writeFileSync(file, "[Service]\nUser=app\nExecStart=/usr/local/bin/app infinity\n");
  await m1.exec("sh", "-ec", install);
  await expect("load", file);

  if ((await home("app.service")) !== m1) await expect("move", "app.service", "m1");
  await expect("start", file);

  await onTargets("mount -o remount,size=$(($(df -k --output=used /run | tail -1) + 8000))k /run");
  const { code, stdout } = await ctl(["ready"]);
  await onTargets(`mount -o remount,size=200m /run; ${install}`);
  assert.is(code, 1, stdout);

  for (const line of [
    /program \S+ of app.service is missing/,
    /user app of app.service is missing/,
    /\/run has \d+ MiB free/,
  ]) {
    assert.match(stdout, line);
  }

  await expect("ready");
});

test("the leader has the disk reports of all members", async () => {
  await waitUntil(LIMIT_MS, "three reports", async () =>
    (await client().call("GET /v1/members")).members.every(({ disk }) => disk?.freeBytes > 0),
  );
});

test("a failover reaches the webhook, and events --follow that was connected to the lost member", async () => {
  const program = fileURLToPath(new URL("../../../bin/flotillactl", import.meta.url));
  const follower = spawn(process.execPath, [program, "events", "--follow"], {
    env: { XDG_CONFIG_HOME: ownConfig() },
  });

  let output = "";
  follower.stdout.on("data", (chunk) => (output += chunk));

  try {
    await waitUntil(LIMIT_MS, "the earlier events", async () => output.includes("app.service"));

    // Without the partition, the shared kernel would close the connections of the killed processes.
    await m1.partition();
    const cutMs = Date.now();
    await m1.kill();
    await waitUntil(LIMIT_MS, "the event of the loss", async () => /m1.* is lost/.test(output));
    await untilNotified("failover");

    assert.match(
      received.find(({ kind }) => kind === "failover").message,
      /^failing over app.service from machine m1 to machine m[23]:/,
    );

    const { events } = await client(m2).call("GET /v1/events");
    const { at, since } = events.findLast(
      ({ kind, machineName }) => kind === "suspect" && machineName === "m1",
    );
    console.log(`the outage is dated ${since - cutMs} ms after the cut, and the suspicion ${at - cutMs} ms`);
    assert.ok(since < at);
    assert.is(Date.parse(received.find(({ kind }) => kind === "failover").incident.since), since);
  } finally {
    follower.kill();
  }
});

test("the last member reports the loss of quorum", async () => {
  received.length = 0;
  await m2.kill();
  await untilNotified("no-quorum");
});

test("it resolves that alert after a power cut of its own", async () => {
  const { id, message } = received.find(({ kind }) => kind === "no-quorum");
  assert.match(message, /^member m3\S* is cut off/);

  await m3.kill();
  await Promise.all([m2.boot(), m3.boot()]);

  await waitUntil(2 * LIMIT_MS, "the resolution", async () =>
    received.some((one) => one.id === `${id}/resolved`),
  );
});

test.run();
