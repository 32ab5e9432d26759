import { test } from "uvu";
import * as assert from "uvu/assert";
import { judgeRecords } from "./judge.ts";
import type { Ack } from "./store.ts";

const ack = (id: number, host: string, size: number, atMs = 500 * id): Ack => ({
  ...{ id, host, process: host, size },
  ...{ sentMs: atMs - 1, atMs },
});

// m2 has taken over from a copy with the first record.
const acks = [ack(1, "m1", 2), ack(2, "m1", 4), ack(3, "m1", 6), ack(8, "m2", 4)];
const problemsOf = (...args: Parameters<typeof judgeRecords>): string =>
  judgeRecords(...args).problems.join();

test("the last writes of a machine may be missing, within the stated loss", () => {
  assert.equal(judgeRecords("1\n8\n", acks, 1_000), { lost: acks.slice(1, 3), lostMs: 500, problems: [] });
  assert.match(problemsOf("1\n8\n", acks, 400), "lost 2 writes");
  assert.match(problemsOf("1\n2\n", acks.slice(0, 3), 0), "lost 1 writes");
});

test("a hole, a damaged record and a second writer are faults within any stated loss", () => {
  assert.match(problemsOf("1\n7\n3\n", acks.slice(0, 3), 9_000), "has a later one");
  assert.match(problemsOf("1\n8\n\0\0", acks, 9_000), "damaged");
  assert.match(
    problemsOf("1\n8\n9\n", [...acks.slice(0, 3), ack(8, "m2", 4, 600), ack(9, "m2", 6)], 9_000),
    "two machines",
  );
});

test.run();
