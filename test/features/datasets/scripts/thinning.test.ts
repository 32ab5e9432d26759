import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../../src/util/shell-script.ts";

const script = `${shellScript("features/datasets/scripts/btrfs-thinning.sh")}choose_deletions "$@"`;
const DAY_S = 86_400;
const sum = (items) => items.reduce((total, { bytes }) => total + bytes, 0);
const snapshot = (atS, bytes, role = "ordinary") => ({ atS, bytes, role });

/** Returns the chosen snapshots, each with its effect. */
function choose(snapshots, needed, minimum = 1, negligible = 1) {
  const input = snapshots
    .map(
      ({ atS, role, bytes }, index) =>
        `${index}_1_1_${new Date(atS * 1000).toISOString()}_id_m ${role} ${bytes}\n`,
    )
    .join("");

  const output = execFileSync("sh", ["-c", script, "sh", needed, negligible, minimum], { input });
  return [...String(output).matchAll(/^(\d+)\S+ (\w+)$/gm)].map(([, index, effect]) => ({
    ...snapshots[index],
    effect,
  }));
}

/** The times are unordered, as after a move to a machine with another clock. */
const histories = fc.uniqueArray(
  fc.record({
    atS: fc.nat(10 * DAY_S),
    bytes: fc.oneof(fc.constant(0), fc.nat(100)),
    role: fc.constantFrom("ordinary", "ordinary", "pinned", "spared"),
  }),
  { minLength: 1, maxLength: 30, selector: ({ atS }) => atS },
);

test("it frees what is needed and no more, and takes a pin only if the others are not enough", async () => {
  const property = fc.property(histories, fc.integer({ min: 1, max: 200 }), (history, needed) => {
    const candidates = history.slice(0, -1).filter(({ role }) => role !== "spared");
    const chosen = choose(history, needed);
    assert.ok(sum(chosen) >= Math.min(needed, sum(candidates)));

    for (const { bytes, role } of chosen) {
      assert.ok(bytes > 0 && sum(chosen) - bytes < needed);
      if (role === "pinned") assert.ok(sum(candidates.filter((one) => one.role === "ordinary")) < needed);
    }
  });

  await fc.assert(property, { numRuns: 60 });
});

test("the newest and the spared snapshots stay, in any round and without sizes", async () => {
  const property = fc.property(
    histories,
    fc.nat(300),
    fc.nat(9),
    fc.boolean(),
    (history, needed, round, isKnown) => {
      const given = isKnown ? history : history.map((one) => ({ ...one, bytes: "unknown" }));
      for (const { atS, role } of choose(given, needed, round + 1)) {
        assert.ok(role !== "spared" && atS !== history.at(-1).atS);
      }
    },
  );

  await fc.assert(property, { numRuns: 60 });
});

test("a burst is thinned before any daily snapshot, also at the end of a month", async () => {
  const property = fc.property(
    fc.nat(60),
    fc.integer({ min: 1, max: 17 }),
    fc.boolean(),
    (month, count, isKnown) => {
      const [fromS, bytes] = [Date.UTC(2024, month) / 1000 - 100, isKnown ? 1 : "unknown"];
      const days = [7, 6, 5, 4, 3, 2, 1].map((ago) => snapshot(fromS - ago * DAY_S, bytes));
      const burst = Array.from({ length: 20 }, (_, run) => snapshot(fromS + 10 * run, bytes));
      const chosen = choose([...days, ...burst], count, count);
      assert.is(chosen.length, count);
      assert.ok(chosen.every(({ atS, effect }) => atS > fromS && effect === "thinned"));
    },
  );

  await fc.assert(property, { numRuns: 40 });
});

test("the loss of a daily snapshot shortens the history, and is not worth a few bytes", () => {
  const history = [0, 9, 0].map((bytes, day) => snapshot(day * DAY_S, bytes));
  assert.equal(choose(history, 100), [{ ...history[1], effect: "shortened" }]);
  assert.equal(choose(history, 100, 1, 10), []);
});

test("the snapshot of the oldest release gives way first", () => {
  for (const bytes of [5, "unknown"]) {
    const history = [0, 1, 2, 3].map((day) => snapshot(day * DAY_S, bytes, "pinned"));
    assert.equal(choose(history, 5), [{ ...history[0], effect: "shortened" }]);
  }
});

test.run();
