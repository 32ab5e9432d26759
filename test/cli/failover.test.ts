import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { createFailover } from "../../src/api/client/failover.ts";
import { servePage } from "../../src/cli/commands/ui.ts";
import { followEvents, readJournal } from "../../src/cli/follow.ts";
import { systemClock } from "../../src/util/clock.ts";
import { createVirtualClock } from "../tools/sim/clock.ts";

const cleanups = [];

test.after.each(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/** A member that answers `limit` requests and is silent after them, as after a power cut. */
async function member(id, limit = Infinity) {
  const asked = [];
  const server = createServer(({ url }, response) => {
    if (asked.push(url) > limit) return;

    if (url === "/v1/version") response.end('{"leader":"m1"}');
    else if (url === "/") response.end(`page of ${id}`);
    else response.write(`id: ${id}.0\ndata: {"id":"${id}.0"}\n\n`);
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const close = () => server.close().closeAllConnections();
  cleanups.push(close);
  return { asked, close, endpoint: { kind: "http", host: "127.0.0.1", port: server.address().port } };
}

function sessionOf(first, second) {
  const over = new AbortController();
  const clock = { ...systemClock, after: (ms, run) => systemClock.after(ms / 4, run) };
  const connection = { endpoint: first.endpoint, others: [second.endpoint], clock, signal: over.signal };
  cleanups.push(() => over.abort());

  return { client: createClient(connection), connection, clock, over };
}

test("events continue on another member after the last id", async () => {
  const [first, second] = [await member(1, 1), await member(2)];
  const { client, over } = sessionOf(first, second);
  const seen = [];
  const show = ({ id }) => seen.push(id) === 3 && over.abort();

  await followEvents(client, over.signal, "0.0", show, assert.unreachable, ({ code }) => seen.push(code));
  assert.equal(seen, ["1.0", "endpoint-lost", "2.0"]);
  assert.is(second.asked[0], "/v1/events/stream?after=1.0");
});

test("a followed journal continues without repeating its lines", async () => {
  const [first, second] = [await member(1, 1), await member(2)];
  const session = sessionOf(first, second);
  const query = { units: ["a.service"], lines: 10, output: "cat", follow: true };
  const write = (chunk) => chunk.includes("2.0") && session.over.abort();
  assert.is(await readJournal(session, query, () => write).catch(({ code }) => code), "interrupted");
  assert.match(second.asked[0], "lines=0");
});

test("the web UI loads from another member, and explains when none answers", async () => {
  const [first, second] = [await member(1, 0), await member(2)];
  const page = await servePage(sessionOf(first, second).connection, 0, async () => "token");
  cleanups.push(page.end);
  assert.is(await (await fetch(page.address)).text(), "page of 2");

  first.close();
  second.close();
  assert.match(await (await fetch(page.address)).text(), "No member of the cluster is responding");
});

test("a member without a leader is left only for a member that has one", async () => {
  const clock = createVirtualClock();
  const liveness = { a: "leaderless", b: "leaderless", c: "down" };
  const failover = createFailover(["a", "b", "c"], clock, async (name) => liveness[name]);
  const stop = failover.monitor("a", () => stop());

  await clock.advance(10_000);
  assert.is(failover.current(), "a");

  liveness.b = "up";
  await clock.advance(20_000);
  failover.leave("a");
  assert.is(failover.current(), "b");
});

test.run();
