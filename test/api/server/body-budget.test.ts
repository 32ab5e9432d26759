import { once } from "node:events";
import { connect } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isTransient } from "../../../src/api/client/sender.ts";
import { BODY_BYTES_MAX } from "../../../src/api/server/body.ts";
import { createBodyBudget } from "../../../src/api/server/body-budget.ts";
import { explain } from "../../../src/api/server/explain.ts";
import { served } from "../served.ts";

const cluster = await served(["m1"]);
test.after(() => cluster.end());

/** The first letter of a request's name is its caller. */
function openBudget() {
  const timers = new Set<() => void>();
  const granted = new Map<string, () => void>();
  const refusals: unknown[] = [];

  const budget = createBodyBudget({
    now: () => 0,
    after: (_ms, task) => {
      timers.add(task);
      return () => timers.delete(task);
    },
  });

  const ask = (name: string, mebibytes: number) => {
    const { grow, free } = budget(name[0]);
    void grow(mebibytes * 2 ** 20, mebibytes * 2 ** 20).then(
      () => granted.set(name, free),
      (error) => refusals.push(error),
    );
  };

  const order = () => nextTurn().then(() => [...granted.keys()].join(" "));
  return { budget, timers, granted, refusals, ask, order };
}

test("one caller leaves room for others, and callers take turns", async () => {
  const { ask, order, granted } = openBudget();
  ask("a1", 31);
  ask("a2", 31);
  ask("a3", 6);
  ask("b1", 31);
  ask("c1", 8);
  assert.is(await order(), "a1 c1");

  granted.get("a1")();
  assert.is(await order(), "a1 c1 b1");

  granted.get("b1")();
  assert.is(await order(), "a1 c1 b1 a2");
});

test("a long queue and a long wait end with a refusal that the client retries", async () => {
  const { ask, order, granted, refusals, timers } = openBudget();
  for (let count = 0; count < 70; count++) ask(`a${count}`, 31);
  ask("b1", 1);
  assert.is(await order(), "a0 b1");
  assert.is(refusals.length, 5);

  for (const expire of timers) expire();
  granted.get("a0")();
  assert.is(await order(), "a0 b1");
  assert.is(refusals.length, 69);

  assert.is(explain(refusals[0], new Map()).status, 503);
  assert.ok(isTransient(refusals[0], true));
});

test("the waits of one request add up, so that it is refused before its time limit", async () => {
  const limits = [];
  let nowMs = 0;
  const budget = createBodyBudget({ now: () => nowMs, after: (ms) => limits.push(ms) && (() => {}) });

  const [first, second] = [budget("a"), budget("a")];
  await first.grow(BODY_BYTES_MAX, BODY_BYTES_MAX);
  const waiting = second.grow(1, BODY_BYTES_MAX);
  nowMs = 15_000;
  first.free();
  await waiting;

  await second.grow(2, BODY_BYTES_MAX);
  assert.equal(limits, [20_000, 20_000, 5_000]);
});

test("bodies that grow in turn all end, and never exceed the budget together", async () => {
  const { budget } = openBudget();
  let held = 0;
  let peak = 0;

  const receive = async (caller: string) => {
    const share = budget(caller);
    for (let mebibytes = 1; mebibytes <= 31; mebibytes++) {
      await share.grow(mebibytes * 2 ** 20, 31 * 2 ** 20);
      peak = Math.max(peak, ++held);
    }

    held -= 31;
    share.free();
    return caller;
  };

  const callers = [..."ab".repeat(20)];
  assert.equal(await Promise.race([Promise.all(callers.map(receive)), nextTurn()]), callers);
  assert.ok(peak <= 40, `${peak} MiB`);
});

const dryRun = (padding: number, headers = {}) =>
  cluster.ask("POST", "/v1/dry-run", { raw: `{"units":[],${" ".repeat(padding)}"requests":[]}`, headers });

const chunked = { "Transfer-Encoding": "chunked" };

/** Sends the beginning of a request, and returns when the member has read most of it. */
async function beginRequest(header: string, bytes: number) {
  const stalled = connect(cluster.socket);
  stalled.write(`POST /v1/dry-run HTTP/1.1\r\nHost: x\r\n${header}${" ".repeat(bytes)}`);
  await once(stalled, "drain");
  return stalled;
}

const withLength = `Content-Length: ${BODY_BYTES_MAX}\r\n\r\n`;
const withoutLength = `Transfer-Encoding: chunked\r\n\r\n${BODY_BYTES_MAX.toString(16)}\r\n`;

for (const header of [withLength, withoutLength]) {
  test(`a slow request with ${header.split(":")[0]} does not block its caller's others`, async () => {
    const stalled = await beginRequest(header, 2e6);

    try {
      for (const bytes of [20_000, 20e6]) {
        for (const headers of [{}, chunked]) assert.is((await dryRun(bytes, headers)).status, 200);
      }
    } finally {
      stalled.destroy();
    }
  });
}

test("a large body waits for one that has nearly arrived, and ordinary ones do not", async () => {
  const stalled = await beginRequest(withLength, BODY_BYTES_MAX - 1);

  let isAnswered = false;
  const large = dryRun(10e6).finally(() => (isAnswered = true));
  for (const headers of [{}, chunked]) assert.is((await dryRun(100, headers)).status, 200);
  assert.is((await dryRun(3e6)).status, 200);
  assert.not.ok(isAnswered);

  stalled.destroy();
  assert.is((await large).status, 200);
});

test("every outcome frees the budget", async () => {
  const malformed = await cluster.ask("POST", "/v1/dry-run", { raw: "x".repeat(1e5), headers: chunked });
  assert.is(malformed.status, 400);

  assert.is((await dryRun(1e5, chunked)).status, 200);
  assert.is((await dryRun(BODY_BYTES_MAX, chunked)).status, 413);
  assert.is((await dryRun(1e5, chunked)).status, 200);
});

test.run();
