import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../../src/api/client/client.ts";
import { askForStatus } from "../../../../src/cli/commands/cluster.ts";
import { requestMove } from "../../../../src/cli/commands/move.ts";
import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { type ServedCluster, served } from "../../../api/served.ts";

const app = "app.service";
const by = "flotilla-backup@app.service";
const text = "[Service]\nExecStart=/bin/app\n[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\n";

const clusters: ServedCluster[] = [];
test.after.each(() => Promise.all(clusters.splice(0).map((cluster) => cluster.end())));

/** A service whose next snapshots take `seconds`; the last duration repeats. */
async function scene(...seconds: number[]) {
  const cluster = await served(["m1", "m2", "m3"]);
  clusters.push(cluster);

  const { clock, machines } = cluster;
  const script = { seconds: [1], pauseMs: 0, room: "", size: "" };
  const journal: string[] = [];

  const log = (entry: object) =>
    journal.push(JSON.stringify({ __MONOTONIC_TIMESTAMP: `${clock.now() * 1000}`, ...entry }));

  for (const { link, become } of Object.values(machines)) {
    const { start } = link;
    let job: Promise<"done"> | undefined;

    const save = async (): Promise<"done"> => {
      const startedAtMs = clock.wall();
      become(by, "activating");
      log({ JOB_TYPE: "start" });
      await sleep(clock, 1000 * (script.seconds.length > 1 ? script.seconds.shift() : script.seconds[0]));
      log({ MESSAGE: `paused app for ${script.pauseMs} ms` });
      log({ JOB_TYPE: "start", JOB_RESULT: "done" });
      job = undefined;
      become(by, "inactive", { startedAtMs, isGood: true });

      return "done";
    };

    link.start = (unit) => (unit === by ? (job ??= save()) : start(unit));
    link.authorizeReplication = async () => {};
    link.measureData = async (what) => (what === "runs" ? journal.join("\n") : script[what]);

    link.lookAhead = async (_, __, questions = []) => ({
      problems: new Map(),
      startMs: new Map(),
      answers: new Map(questions.map((one) => [one, one.startsWith("program ") ? "found" : "missing"])),
    });
  }

  await cluster.start({ [app]: text });
  await cluster.pass(40_000);
  script.seconds = seconds;

  const from = cluster.home(app) ?? "";
  const to = from === "m1" ? "m2" : "m1";
  const source = machines[from];
  source.done.length = 0;

  /** Lets virtual seconds pass, while requests cross the socket. */
  const wait = async (count: number): Promise<void> => {
    for (let left = count; left > 0; left--) {
      // The client imports this for each request, which takes real time under a module loader.
      await import("node:http");
      for (let turn = 0; turn < 12; turn++) await new Promise(setImmediate);
      await cluster.pass(1_000);
    }
  };

  const open = () => {
    const interruption = new AbortController();
    const { signal } = interruption;
    const connection = {
      endpoint: { kind: "unix", path: cluster.socket } as const,
      clock: systemClock,
      signal,
    };

    return { client: createClient(connection), clock, signal, connection, end: () => interruption.abort() };
  };

  const body = { name: app, machine: to };
  const status = () => askForStatus(open().client);
  await status();

  return {
    ...{ ...cluster, script, from, to, source, wait, open, body, status },
    problems: async () => (await status()).problems.join("\n"),
    move: (options = {}, session = open()) => outcomeOf(requestMove(session, body, options)),
    expectUntouched: async () => {
      await wait(400);
      assert.is(cluster.home(app), from);
      assert.not.ok(source.done.includes(`stop ${app}`), "the service was stopped");
      assert.is(cluster.leader.view.preparing.size, 0);
    },
  };
}

const outcomeOf = (request: Promise<unknown>): Promise<string> =>
  request.then(
    () => "done",
    ({ code, message, hint }) => `${code}: ${message}; ${hint}`,
  );

for (const [name, seconds] of Object.entries({
  "a long first transfer": [700, 5],
  "a backlog": [400, 200, 100, 20],
  "snapshots that always take 80 s": [80],
})) {
  test(`a move succeeds after ${name}, and other operators see it`, async () => {
    const { move, wait, home, to, problems } = await scene(...seconds);
    const outcome = move();
    await wait(40);

    assert.match(
      await problems(),
      /^app.service is moving to .*: taking a snapshot of app.service while it runs$/,
    );

    await wait(760);
    assert.equal([await outcome, home(app)], ["done", to]);
    assert.not.match(await problems(), "moving");
  });
}

test("writes that piled up during a run before the request do not refuse the move", async () => {
  const { move, wait, home, to, source } = await scene(100, 200, 5);
  void source.link.start(by);
  await wait(95);

  const outcome = move();
  await wait(240);
  assert.equal([await outcome, home(app)], ["done", to]);
});

test("a move whose snapshots stay long is refused, and works once the service is stopped", async () => {
  const { move, expectUntouched, requests, wait, home, to } = await scene(200);
  const outcome = move();
  await expectUntouched();
  assert.match(
    await outcome,
    /^move-too-slow: .* took 200 s.*nothing was stopped; .*data import app.service/,
  );

  await requests.desire([app], "loaded", "stop");
  await wait(5);

  const again = move();
  await wait(220);
  assert.equal([await again, home(app)], ["done", to]);
});

test("a target without room is refused", async () => {
  const { move, expectUntouched, script } = await scene(1);
  Object.assign(script, { room: "0", size: "2147483648" });

  const outcome = move();
  await expectUntouched();
  assert.match(await outcome, /^move-refused: app.service has 2G of data, and machine .* free/);
});

test("a target that is drained during the preparation is refused", async () => {
  const { move, expectUntouched, requests, to, wait } = await scene(50, 1);
  const outcome = move();
  await wait(10);
  await requests.setDrained(to, true, "drain");
  await expectUntouched();
  assert.match(await outcome, /^move-refused: .*drained/s);
});

test("a timeout and Ctrl-C cancel the move", async () => {
  const { move, expectUntouched, open, wait } = await scene(50);
  const late = move({ timeout: 40 });
  await expectUntouched();
  assert.match(await late, /^timed-out: .* was cancelled, and nothing was stopped/);

  const session = open();
  const interrupted = move({}, session);
  await wait(10);
  session.end();
  await expectUntouched();
  assert.match(await interrupted, /^interrupted: .* was cancelled, and nothing was stopped/);
});

test("a client that stops polling moves nothing, even if the snapshot ends a moment later", async () => {
  const { open, body, expectUntouched } = await scene(4);
  const answer = open().client.call("POST /v1/move", { body, prefer: "respond-async" });
  await expectUntouched();
  assert.match((await answer).step, "taking a snapshot");
});

test("a client that does not poll moves nothing after its last attempt, even if an earlier one is still open", async () => {
  const { open, body, wait, expectUntouched } = await scene(50, 1);
  const request = { body, key: crypto.randomUUID() };
  const stalled = outcomeOf(open().client.call("POST /v1/move", request));
  await wait(30);

  const retry = open();
  void outcomeOf(retry.client.call("POST /v1/move", request));
  await wait(15);
  retry.end();
  await expectUntouched();
  assert.match(await stalled, "request-cancelled");
});

for (const isSameKey of [true, false]) {
  test(`a request with ${isSameKey ? "the same" : "another"} key takes over from a disconnected one`, async () => {
    const { open, body, wait, home, to } = await scene(50, 1);
    const [first, key] = [open(), crypto.randomUUID()];
    void outcomeOf(first.client.call("POST /v1/move", { body, key }));
    await wait(30);
    first.end();
    await wait(1);

    const outcome = outcomeOf(open().client.call("POST /v1/move", { body, ...(isSameKey && { key }) }));
    await wait(30);
    assert.equal([await outcome, home(app)], ["done", to]);
  });
}

test("a leader that steps down tells the client to ask the next one", async () => {
  const { ask, body, wait, leader, expectUntouched } = await scene(50, 1);
  const answer = ask("POST", "/v1/move", { body });
  await wait(10);
  leader.end();
  await expectUntouched();
  assert.is((await answer).json.error.code, "leadership-lost");
});

test("undrain cancels the move that a drain is preparing", async () => {
  const { requests, from, wait, leader, expectUntouched } = await scene(50, 1);
  await requests.setDrained(from, true, "drain");
  await wait(10);

  const step = leader.drains.progress(from)?.step;
  await requests.setDrained(from, false, "undrain");
  await expectUntouched();
  assert.match(step, "taking a snapshot");
});

test("a drain keeps reporting a service that is too slow to move", async () => {
  const { requests, from, leader, expectUntouched } = await scene(100);
  await requests.setDrained(from, true, "drain");
  await expectUntouched();
  assert.match(leader.drains.progress(from)?.stuck[0]?.reason, /down too long.*data import/);
});

test("no change begins after its client has left, whether it waited for its turn or was not read yet", async () => {
  const { open, leader, clock, wait, from, socket, expectUntouched } = await scene(1);
  const body = JSON.stringify({ names: [app] });
  const head = `POST /v1/restart HTTP/1.1\r\nHost: m1\r\nIdempotency-Key: ${crypto.randomUUID()}\r\nContent-Length: ${body.length}`;
  const unread = connect(socket);

  unread.write(`${head}\r\n\r\n${body}`, () => unread.destroy());
  await wait(2);
  void leader.inTurn(() => sleep(clock, 40_000));

  const { client, end } = open();
  const outcomes = Promise.allSettled([
    client.destroy({ names: [app] }),
    client.submit({ units: [{ name: app, text: text.replace("/bin/app", "/bin/new") }], replace: true }),
    client.call("POST /v1/machines/:id/drain", { path: { id: from }, body: { isDrained: true } }),
    client.call("POST /v1/reboots", { body: { machines: [from] } }),
  ]);

  await wait(30);
  end();
  await outcomes;
  await expectUntouched();
  assert.is(leader.view.state.rebootRound, null);
});

test("a restore that its client has given up leaves no request for the next start", async () => {
  for (const slow of ["list", "ask"]) {
    const { open, machineRequests, clock, wait } = await scene(1);
    const done: string[] = [];
    machineRequests.backup = async (_, __, operation) => {
      if (operation.do === slow) await sleep(clock, 10_000);
      done.push(operation.do);
      return JSON.stringify([{ short_id: "1234abcd", time: "2026-01-01T00:00:00Z", hostname: "m1" }]);
    };

    const { client, end } = open();
    void outcomeOf(client.call("POST /v1/backups", { body: { unit: app, do: "ask" } }));
    await wait(5);
    end();
    await wait(10);
    assert.equal(done, slow === "list" ? ["list"] : ["list", "ask", "withdraw"]);
  }
});

for (const [seconds, pauseMs, summary] of [
  [45, 0, "45 s:"],
  [5, 5_800, "5 s and pause it for 5.8 s:"],
] as const) {
  test(`the status names repeated snapshots that take ${summary} the cluster stays healthy`, async () => {
    const { script, source, wait, status, problems } = await scene(seconds);

    const afterRun = async (): Promise<string> => {
      void source.link.start(by);
      await wait(60);
      return problems();
    };

    script.pauseMs = pauseMs;
    assert.is(await afterRun(), "");
    assert.match(await afterRun(), `app.service has slow snapshots, which take ${summary}`);
    assert.match(
      await problems(),
      /pool = .* bootstrap cluster.toml, then run flotillactl data import app.service/,
    );
    assert.ok((await status()).isHealthy);

    Object.assign(script, { seconds: [1], pauseMs: 20 });
    await afterRun();
    assert.is(await afterRun(), "");
  });
}

test("the status names accept-loss while a failover waits for consent", async () => {
  const { wait, cutOff, from, problems } = await scene(1);
  await wait(400);
  cutOff(from);
  await wait(120);
  assert.match(await problems(), /^app.service waits: .*flotillactl data accept-loss app.service$/m);
});

test.run();
