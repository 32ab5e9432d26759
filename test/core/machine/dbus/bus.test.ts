import { Duplex } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openBus } from "../../../../src/core/machine/dbus/bus.ts";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import { openSystemd } from "../../../../src/core/machine/systemd/systemd.ts";
import type { UnitState } from "../../../../src/core/machine/systemd/unit-state.ts";
import { unitPath } from "../../../../src/core/machine/systemd/unit-state.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { refused, returned, signalled } from "./peer.ts";

/** systemd's end of the bus: it remembers what came and sends what the test wants. */
function peer() {
  const heard: Buffer[] = [];
  const stream = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, done) => {
      heard.push(chunk);
      done();
    },
  });

  return { stream, heard, say: (...messages: Buffer[]) => stream.push(Buffer.concat(messages)) };
}

const manager = "org.freedesktop.systemd1.Manager";

const removed = (job: string, unit: string, result: string) =>
  signalled("/org/freedesktop/systemd1", manager, "JobRemoved", "uoss", 1, job, unit, result);

const changed = (unit: string, active: string, sub: string) =>
  signalled(
    ...([unitPath(unit), "org.freedesktop.DBus.Properties", "PropertiesChanged", "sa{sv}as"] as const),
    "org.freedesktop.systemd1.Unit",
    [
      ["ActiveState", { signature: "s", value: active }],
      ["SubState", { signature: "s", value: sub }],
    ],
    [],
  );

const isAny = () => true;
const tick = () => new Promise((resolve) => setImmediate(resolve));

async function connected() {
  const { stream, heard, say } = peer();
  const life = createLifetime();
  const options = { at: "m1", clock: systemClock, life };
  const opening = openBus(stream, options).then((bus) => openSystemd(bus, life));

  say(Buffer.from("OK 0123\r\n"));
  await tick();
  say(returned(1));
  return { systemd: await opening, heard, say, life, stream };
}

test("nothing is said before authentication was answered", async () => {
  const { stream, heard, say } = peer();
  const life = createLifetime();
  const opening = openBus(stream, { at: "m1", clock: systemClock, life });
  assert.equal(heard.map(String), ["\0AUTH EXTERNAL 30\r\nBEGIN\r\n"]);

  say(Buffer.from("OK 0123\r\n"));
  const bus = await opening;
  const call = bus.call({ path: "/a", interface: "i.f", member: "M" });
  await tick();
  assert.is(heard.length, 2);

  say(returned(1, "s", "answer"));
  assert.equal(await call, ["answer"]);
});

test("a job that ended in the same chunk as the reply that names it is not missed", async () => {
  const { systemd, say } = await connected();
  const start = systemd.start("a.service");

  say(
    returned(2, "o", "/job/1"),
    removed("/job/9", "b.service", "failed"),
    removed("/job/1", "a.service", "done"),
  );

  assert.is(await start, "done");
});

test("two requests that systemd merged into one job both hear of its end", async () => {
  const { systemd, say } = await connected();
  const both = Promise.all([systemd.start("a.service"), systemd.start("a.service")]);
  say(returned(2, "o", "/job/1"), returned(3, "o", "/job/1"));
  await tick();
  say(removed("/job/1", "a.service", "dependency"));
  assert.equal(await both, ["dependency", "dependency"]);
});

test("states are told once, before the job's end", async () => {
  const { systemd, say } = await connected();
  const seen: (UnitState | string)[] = [];
  systemd.watch(isAny, (state) => seen.push(state));

  const start = systemd.start("foo@1.service").then((result) => seen.push(result));
  say(
    returned(2, "o", "/job/1"),
    changed("foo@1.service", "active", "running"),
    changed("foo@1.service", "active", "running"),
  );

  say(removed("/job/1", "foo@1.service", "done"));
  await start;
  assert.equal(seen, [{ name: "foo@1.service", load: "loaded", active: "active", sub: "running" }, "done"]);
});

test("between what systemd tells in one go, others have their turn", async () => {
  const { systemd, say } = await connected();
  const seen: string[] = [];
  systemd.watch(isAny, ({ name }) => seen.push(name));

  const names = ["a.service", "b.service", "c.service"];
  for (const name of names) say(changed(name, "active", "running"));
  await tick();
  assert.is(seen.length, 1);

  while (seen.length < names.length) await tick();
  assert.equal(seen, names);
});

test("calls of one turn leave together", async () => {
  const { systemd, heard, say } = await connected();
  const before = heard.length;
  const both = Promise.all([systemd.resetFailed("a.service"), systemd.resetFailed("b.service")]);
  await tick();
  assert.is(heard.length, before + 1);

  say(returned(2), returned(3));
  await both;
});

// A unit that another one names stays in systemd's memory without its file, and then gets one.
test("a unit that was not there before a reload is not called missing after it", async () => {
  const { systemd, say } = await connected();
  const seen: UnitState[] = [];
  systemd.watch(isAny, (state) => seen.push(state));

  const listing = systemd.states(["a.service"]);
  say(
    returned(2, "a(ssssssouso)", [["a.service", "", "not-found", "inactive", "dead", "", "/a", 0, "", "/"]]),
  );

  assert.is((await listing)[0]?.load, "not-found");
  const reload = systemd.reload();
  say(returned(3));
  await reload;
  say(changed("a.service", "active", "running"));
  await tick();
  assert.equal(seen, [{ name: "a.service", load: "loaded", active: "active", sub: "running" }]);
});

test("an error of systemd keeps its name as a code", async () => {
  const { systemd, say } = await connected();
  const start = systemd.start("a.service");
  say(refused(2, "org.freedesktop.systemd1.NoSuchUnit", "Unit a.service not found."));

  const error = await start.catch((reason) => reason);
  assert.ok(error instanceof FlotillaError);
  assert.equal(
    [error.code, error.message, error.at],
    ["systemd-no-such-unit", "Unit a.service not found.", "m1"],
  );
});

test("a malformed message ends everything that is pending, and no more is taken", async () => {
  const { systemd, say, life } = await connected();
  const start = systemd.start("a.service");
  const reload = systemd.reload();
  say(returned(2, "o", "/job/1"));
  await tick();
  say(Buffer.from("this is no message at all"));

  for (const pending of [start, reload, systemd.reload()]) {
    assert.is((await pending.catch((error) => error)).code, "dbus-malformed");
  }

  assert.is((await life.ended).code, "dbus-malformed");
});

test("what nobody asked for is not read, and an answer is no longer than its question lets it be", async () => {
  const { systemd, say, life } = await connected();
  const malformed = returned(99, "s", "x");
  malformed.writeUInt32LE(1_000, malformed.length - 6);
  say(malformed);
  await tick();
  assert.is(life.reason, undefined);

  const listing = systemd.states([]);
  say(returned(2, "a(ssssssouso)", []));
  assert.equal(await listing, []);

  const start = systemd.start("a.service");
  say(returned(3, "o", `/${"x".repeat(2 ** 20)}`));
  assert.match(String((await start.catch((error) => error)).cause), /reply is too long \(\d+ bytes\)/);
});

test("the end of the stream is the end of the bus, and an answer that never comes is a timeout", async () => {
  const { systemd, stream, life } = await connected();
  stream.push(null);
  assert.is((await life.ended).code, "dbus-closed");
  assert.is((await systemd.reload().catch((error) => error)).code, "dbus-closed");

  const other = peer();
  const fast = { ...systemClock, after: (_delayMs: number, run: () => void) => systemClock.after(5, run) };
  const opening = openBus(other.stream, { at: "m1", clock: fast, life: createLifetime() });
  assert.is((await opening.catch((error) => error)).code, "timeout");
});

test.run();
