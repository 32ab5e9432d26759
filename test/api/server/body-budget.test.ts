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
    after: (_ms, task) => {
      timers.add(task);
      return () => timers.delete(task);
    },
  });

  const ask = (name: string, mebibytes: number) =>
    void budget(name[0], mebibytes * 2 ** 20).then(
      (free) => granted.set(name, free),
      (error) => refusals.push(error),
    );

  const order = () => nextTurn().then(() => [...granted.keys()].join(" "));
  return { timers, granted, refusals, ask, order };
}

test("one caller leaves room for others, and callers take turns", async () => {
  const { ask, order, granted } = openBudget();
  ask("a1", 31);
  ask("a2", 31);
  ask("a3", 2);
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

const dryRun = (padding: number, headers = {}) =>
  cluster.ask("POST", "/v1/dry-run", { raw: `{"units":[],${" ".repeat(padding)}"requests":[]}`, headers });

const chunked = { "Transfer-Encoding": "chunked" };

test("a large body waits for an unfinished one, and small ones do not", async () => {
  const stalled = connect(cluster.socket);
  const head = `POST /v1/dry-run HTTP/1.1\r\nHost: x\r\nContent-Length: ${BODY_BYTES_MAX}\r\n\r\n`;
  stalled.write(head + " ".repeat(2e6));
  await once(stalled, "drain");

  let isAnswered = false;
  const large = dryRun(20_000).finally(() => (isAnswered = true));
  for (const headers of [{}, chunked, {}]) assert.is((await dryRun(100, headers)).status, 200);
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
