import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Reading, staleStarts } from "./stale.ts";

/** Writes 1, 2, 3 ... on m1, one a second, and what redis has at 10 s, when a client finds it again. */
const story = (host: string, id: number): Reading[] => [
  ...[1, 2, 3, 4, 5].map((second) => ({
    id: second,
    host: "m1",
    atMs: second * 1000,
    isFirst: second === 1,
  })),
  { id, host, atMs: 10_000, isFirst: true },
];

const backups = [{ host: "m1", beganMs: 3_500, endedMs: 4_200 }];
const cut = { backups, cuts: [{ host: "m1", atMs: 6_000 }], placedMs: [9_000] };
const moved = { backups, cuts: [], placedMs: [9_000] };

test("after a cut it may lack what came after the last good backup began, and nothing more", () => {
  assert.equal(staleStarts(story("m2", 3), 0, cut), []);
  assert.equal(staleStarts(story("m2", 2), 0, cut), [
    "m1 -> m2: it has write 2, and 3 was in the last good backup",
  ]);

  // One that did not end, or was made where redis had older data, says nothing of it.
  assert.equal(
    staleStarts(story("m2", 0), 0, { ...cut, backups: [{ ...backups[0]!, endedMs: 11_000 }] }),
    [],
  );
  assert.equal(staleStarts(story("m2", 0), 0, { ...cut, backups: [{ ...backups[0]!, host: "m3" }] }), []);
});

test("after a planned move, or where it was, it lacks nothing", () => {
  assert.equal(staleStarts(story("m2", 5), 0, moved), []);
  assert.is(staleStarts(story("m2", 4), 0, moved).length, 1);
  assert.is(staleStarts(story("m1", 4), 0, { ...cut, placedMs: [] }).length, 1);
});

test("a stale start is told once, and in its own round", () => {
  const readings = [...story("m2", 0), { id: 0, host: "m2", atMs: 11_000, isFirst: true }];
  assert.is(staleStarts(readings, 0, moved).length, 1);
  assert.equal(staleStarts(readings, 6, moved), []);
});

test.run();
