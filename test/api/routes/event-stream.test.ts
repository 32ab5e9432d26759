import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createEventReader, type StreamMessage } from "../../../src/api/client/event-reader.ts";
import { type History, streamEvents } from "../../../src/api/routes/event-stream.ts";
import { formatId, numbered } from "../../../src/api/views/event.ts";
import { type ClusterEvent, EVENTS_MAX, record } from "../../../src/core/cluster/events.ts";
import type { FlotillaError } from "../../../src/util/error.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

/** A member's history that grows, and one client that reads its stream. */
function listening(after: string | undefined, before: readonly number[] = []) {
  const clock = createVirtualClock();
  const state = { events: [] as ClusterEvent[], machines: new Map() } as Parameters<typeof record>[0];
  const listeners = new Set<() => void>();
  const over = new AbortController();
  const member = { applied: 0, isCurrent: true };

  const add = (...indices: readonly number[]) => {
    for (const index of indices) {
      record(state, { index, at: 0, kind: "k", message: `event of ${index}\n` });
      member.applied = index;
    }

    for (const listener of listeners) listener();
  };

  add(...before);

  const history: History = {
    state,
    applied: () => member.applied,
    isCurrent: () => member.isCurrent,
    onChange: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };

  const messages: StreamMessage[] = [];
  const reader = createEventReader();
  let text = "";

  const ended = (async () => {
    for await (const chunk of streamEvents(history, { after, clock, signal: over.signal })) {
      text += chunk;
      messages.push(...reader.read(chunk));
    }
  })().catch((error: unknown) => (error as FlotillaError).code);

  const pass = async (ms: number) => {
    await new Promise(setImmediate);
    await clock.advance(clock.now() + ms);
    await new Promise(setImmediate);
  };

  const ids = () => messages.map(({ id, event }) => id ?? event);
  return { add, member, messages, ids, pass, ended, over, listeners, text: () => text };
}

test("a stream goes on after the last event that the client has, on whichever member", async () => {
  const one = listening("5.0", [3, 5, 5, 5, 8]);
  await one.pass(0);
  assert.equal(one.ids(), ["5.1", "5.2", "8.0"]);
  assert.equal(JSON.parse(one.messages[2]?.data ?? "").message, "event of 8\n");

  one.add(9, 9);
  await one.pass(0);
  assert.equal(one.ids().slice(3), ["9.0", "9.1"]);

  const fresh = listening(undefined, [3, 5]);
  await fresh.pass(0);
  fresh.add(6);
  await fresh.pass(0);
  assert.equal(fresh.ids(), ["6.0"]);

  for (const { over, ended, listeners } of [one, fresh]) {
    over.abort();
    await ended;
    assert.is(listeners.size, 0);
  }
});

test("what was forgotten meanwhile shows as a gap, and nothing else does", async () => {
  const many = Array.from({ length: EVENTS_MAX + 10 }, (_, i) => i + 1);
  const late = listening("5.0", many);
  await late.pass(0);
  assert.equal([late.ids()[0], late.messages[0]?.data, late.ids()[1]], ["gap", '{"oldest":"11.0"}', "11.0"]);

  const intime = listening("900.0", many);
  await intime.pass(0);
  assert.is(intime.ids()[0], "901.0");

  // Nothing is forgotten before the history is full.
  const early = listening("0.0", [7, 9]);
  await early.pass(0);
  assert.equal(early.ids(), ["7.0", "9.0"]);
});

test("an event keeps its id while others of its entry are there", async () => {
  const half = (index: number) => Array.from({ length: 600 }, () => index);
  const resumed = listening("10.299", [...half(10), ...half(11)]);
  await resumed.pass(0);
  assert.equal([resumed.ids()[0], resumed.ids().length], ["10.300", 900]);

  const later = listening("10.299", [...half(10), ...half(11), ...half(12)]);
  await later.pass(0);
  assert.equal([later.ids()[0], later.ids()[1], later.ids().length], ["gap", "11.0", 1201]);
});

test("a member that is behind catches up first; an id that nobody knows is a gap", async () => {
  const behind = listening("9.0", [3]);
  await behind.pass(1_000);
  assert.equal(behind.ids(), []);

  behind.add(9, 12);
  await behind.pass(0);
  assert.equal(behind.ids(), ["12.0"]);

  const foreign = listening("900.0", [3]);
  await foreign.pass(6_000);
  assert.equal(foreign.ids(), ["gap", "3.0"]);
  assert.is(await listening("frob").ended, "event-id-malformed");
});

test("it shows that it lives, and ends where nothing is heard any more", async () => {
  const stream = listening(undefined);
  await stream.pass(25_000);
  assert.is(stream.text().split(": heartbeat").length, 3);

  stream.member.isCurrent = false;
  await stream.pass(10_000);
  assert.is(await stream.ended, undefined);
});

test("what a restored cluster took over has no ids", () => {
  const events = [900, 901, 1, 4].map((index) => ({ index, at: 0, kind: "k", message: "" }));
  assert.equal(
    numbered(events).map(({ id }) => formatId(id)),
    ["1.0", "4.0"],
  );
});

test("pieces of a stream are put together", () => {
  const reader = createEventReader();
  assert.equal(reader.read("retry: 1000\n\nid: 1.0\nda"), []);
  assert.equal(reader.read('ta: {"a":1}\n\n: heartbeat\n\nevent: gap\n'), [
    { id: "1.0", event: "message", data: '{"a":1}' },
  ]);
  assert.equal(reader.read("data: {}\n\n"), [{ id: undefined, event: "gap", data: "{}" }]);
});

test.run();
