import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createSender } from "../../../src/api/client/sender.ts";
import { systemClock } from "../../../src/util/clock.ts";

/** Sends `calls` to a member that gives these answers, each as [virtual seconds, error code], and then succeeds. */
async function outcomeOf(calls, answers, options = {}) {
  let nowMs = 0;

  const after = (ms, run) => {
    nowMs += ms;
    return systemClock.after(0, run);
  };

  const server = createServer((_, response) => {
    const [seconds, code] = answers.shift() ?? [0];
    nowMs += seconds * 1_000;

    if (code !== "silence") {
      response.writeHead(code ? 503 : 200).end(JSON.stringify({ error: { code, message: code } }));
    }
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = { kind: "http", host: "127.0.0.1", port: server.address().port } as const;
  const { send } = createSender({ endpoint, clock: { ...systemClock, now: () => nowMs, after }, ...options });

  try {
    for (const call of calls) await Promise.all([call].flat().map(send));
    return "done";
  } catch (error) {
    return error.message;
  } finally {
    server.close().closeAllConnections();
  }
}

const change = { method: "POST", path: "/v1/units" };
const poll = { method: "GET", path: "/v1/units", serverWaitMs: 25_000 };
const election = (seconds) => Array(seconds / 4).fill([3, "no-leader"]);

test("a request that has waited for long follows the leader", async () => {
  assert.is(await outcomeOf([change], [[20, "leadership-lost"], ...election(4)]), "done");
  assert.is(await outcomeOf([poll], Array(3).fill([20, "not-leader"])), "done");
});

test("a command that has begun outlasts a slow election, but not a lost quorum", async () => {
  const options = { resumeForMs: 60_000 };
  assert.is(await outcomeOf([change, poll], [[0], ...election(40)], options), "done");
  assert.is(await outcomeOf([change, poll], [[0], ...election(100)], options), "no-leader");
  assert.is(await outcomeOf([change], election(40), options), "no-leader");
});

test("a status that is requested as the quorum ends does not wait for a slow election", async () => {
  const read = { method: "GET", path: "/v1/members" };
  assert.is(await outcomeOf([[read, read]], [[0], ...election(40)], { resumeForMs: 60_000 }), "no-leader");
});

test("a member that does not answer within --request-timeout is not called unreachable", async () => {
  assert.match(
    await outcomeOf([change], [[1, "silence"]], { limitMs: 1_000 }),
    /accepted the connection, but/,
  );
});

test.run();
