import { test } from "uvu";
import * as assert from "uvu/assert";
import { createKeyRing } from "../../../src/api/server/server.ts";
import { served } from "../served.ts";

test("a change that is sent again is applied once; its key with another request is refused", async () => {
  const cluster = await served(["m1"]);
  const headers = { "Idempotency-Key": crypto.randomUUID() };

  const submit = (name: string) =>
    cluster.ask("POST", "/v1/units", {
      headers,
      body: { units: [{ name, text: "[Service]\nExecStart=/bin/true\n" }] },
    });

  const first = await submit("a.service");
  const again = await submit("a.service");
  assert.equal([first.json.units[0].outcome, again.json.units[0].outcome], ["created", "created"]);

  const other = await submit("b.service");
  assert.equal([other.status, other.json.error.code], [422, "key-reused"]);
  assert.is(cluster.replica.state.units.has("b.service"), false);
  await cluster.end();
});

test("also while the first is under way", async () => {
  const ring = createKeyRing();
  const given = (body: string) => ({ key: "k", method: "POST", url: "/", body: Buffer.from(body) });
  const known = new Map<string, unknown>();
  let finish = () => {};
  const first = ring.use(given("1"), known, () => new Promise<string>((done) => (finish = () => done("1"))));
  const codes = await ring.use(given("2"), known, async () => "2").catch((error) => error.code);
  assert.is(codes, "key-reused");

  finish();
  assert.is(await first, "1");
  assert.is(await ring.use(given("2"), known, async () => "2"), "2");

  // What else the first one brought about has an answer of its own.
  const pinned = await ring.use(given("1"), known, async (key) => key);
  const more = new Map([pinned, `${pinned}/orphans`].map((key) => [key, null]));
  assert.is(await ring.use(given("1"), more, async () => "1"), "1");
});

test.run();
