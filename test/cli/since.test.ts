import { test } from "uvu";
import * as assert from "uvu/assert";
import { isSince, parseSince } from "../../src/cli/commands/events.ts";

const now = Date.parse("2026-01-31T12:00:00Z");

test("a time, a duration or an event", () => {
  assert.equal(parseSince("90s", now), { kind: "moment", atMs: now - 90_000 });
  assert.equal(parseSince("2026-01-31T11:00:00Z", now), { kind: "moment", atMs: now - 3_600_000 });
  assert.equal(parseSince("1 hour 30min", now), { kind: "moment", atMs: now - 5_400_000 });
  assert.equal(parseSince("12.3", now), { kind: "event", index: 12, place: 3 });

  for (const text of ["", "soon", "10", "1.2.3"]) {
    assert.throws(() => parseSince(text, now), /Expected an event ID/, text);
  }
});

test("what came after an event is by its entry, then by its place", () => {
  const since = parseSince("12.3", now);
  const after = (id?: string) => isSince({ id, at: now }, since);
  assert.equal(
    [after("12.3"), after("12.4"), after("13.0"), after("9.9"), after("100.0")],
    [false, true, true, false, true],
  );
  assert.is(after(undefined), false, "from before a restore");
  assert.is(isSince({ at: now }, { kind: "moment", atMs: now }), true);
});

test.run();
