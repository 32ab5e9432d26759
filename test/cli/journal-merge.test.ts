import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createMerge, formatEntry } from "../../src/cli/commands/journal.ts";
import { parseEntry } from "../../src/util/journal-entry.ts";

const entry = (timeUs: number, message: unknown = "hello") => {
  const fields = { __REALTIME_TIMESTAMP: String(timeUs), MESSAGE: message, _HOSTNAME: "m1", _PID: "7" };
  const parsed = parseEntry(JSON.stringify({ ...fields, SYSLOG_IDENTIFIER: "sh" }));
  assert.ok(parsed);
  return parsed;
};

test("entries come in the order of their times, the newest of all machines first asked for", () => {
  const merge = createMerge(3, () => 0, 0);
  for (const time of [5, 1, 9, 3, 7]) merge.add(entry(time));

  assert.equal(
    merge.take(0).map(({ timeUs }) => timeUs),
    [5, 7, 9],
  );
});

test("whatever comes in whatever order, everything is printed once, and in order within what has come", async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(fc.nat(1000), { maxLength: 5 }), { maxLength: 8 }), (batches) => {
      let now = 0;
      const merge = createMerge(1_000_000, () => now, 10);
      const printed: number[] = [];

      for (const batch of batches) {
        for (const time of batch) merge.add(entry(time));
        now += 5;

        const due = merge.take(now).map(({ timeUs }) => timeUs);
        assert.equal(
          due,
          [...due].sort((a, b) => a - b),
        );

        printed.push(...due);
      }

      printed.push(...merge.take(Number.POSITIVE_INFINITY).map(({ timeUs }) => timeUs));
      const all = batches.flat().sort((a, b) => a - b);
      assert.equal(
        [...printed].sort((a, b) => a - b),
        all,
      );
    }),
  );
});

test("an entry is held back for an older one that comes later", () => {
  let now = 0;
  const merge = createMerge(10, () => now, 100);
  merge.add(entry(20));
  now = 50;
  merge.add(entry(10));
  assert.equal(merge.take(60), []);

  now = 100;
  assert.equal(
    merge.take(now).map(({ timeUs }) => timeUs),
    [10, 20],
  );
});

test("an entry reads as journalctl prints it", () => {
  const date = new Date(2026, 10, 20, 20, 21, 9);
  const one = entry(date.getTime() * 1000 + 5, "two\nlines");
  assert.is(formatEntry(one, "cat"), "two\nlines");
  assert.is(formatEntry(one, "short"), `Nov 20 20:21:09 m1 sh[7]: two\n${" ".repeat(26)}lines`);
  assert.is(formatEntry(one, "short-precise").slice(0, 22), "Nov 20 20:21:09.000005");
  assert.match(formatEntry(one, "short-iso"), /^2026-11-20T20:21:09[+-]\d{4} m1 sh\[7\]: /);
  assert.is(formatEntry(one, "json"), one.line);
  assert.is(formatEntry(entry(1_795_206_099_363_099), "short-unix").split(" ")[0], "1795206099.363099");
  assert.is(formatEntry(entry(1, [104, 195, 169]), "cat"), "hé");
});

test("what is no entry is passed over", () => {
  for (const line of ["", "-- No entries --", "{}", "{"]) assert.is(parseEntry(line), undefined, line);
});

test.run();
