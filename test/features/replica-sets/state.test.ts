import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  followMethod,
  hasRegressed,
  isConclusive,
  isInHistory,
  longestLogs,
  withBranch,
} from "../../../src/features/replica-sets/state/succession.ts";

// Epoch 2 forked from 1 at 100, and was abandoned. Epoch 3 forked from 1 at 120.
const branches = [
  { epoch: 3, parent: 1, fork: 120 },
  { epoch: 2, parent: 1, fork: 100 },
  { epoch: 1, parent: null, fork: 0 },
];

const winners = (logs) =>
  longestLogs(
    branches,
    Object.entries(logs).map(([unit, [epoch, position]]) => ({ unit, epoch, position })),
  ).map(({ unit }) => unit);

test("two sealed instances or the former primary decide an election, and one standby does not", () => {
  assert.ok(isConclusive(["b", "c"], "a"));
  assert.ok(isConclusive(["a"], "a"));
  assert.not.ok(isConclusive(["b"], "a"));
  assert.not.ok(isConclusive(["b", "b"], "a"));
});

test("a later epoch outranks a higher position, and equal logs tie", () => {
  assert.equal(winners({ a: [1, 900], b: [3, 130] }), ["b"]);
  assert.equal(winners({ a: [3, 130], b: [3, 140], c: [3, 140] }), ["b", "c"]);
});

test("a standby that has not reached its primary's fork is ranked in the earlier epoch", () => {
  assert.equal(winners({ a: [1, 120], b: [3, 110] }), ["a"]);
});

test("an instance streams only if the primary's log contains its own", () => {
  for (const [epoch, position, method] of [
    [3, 500, "stream"],
    [1, 120, "stream"],
    [1, 121, "rewind"],
    [2, 110, "clone"],
    [0, 0, "clone"],
  ]) {
    assert.is(followMethod(branches, 3, { epoch, position }), method, `${epoch}/${position}`);
  }
});

test("a log belongs to the history only on a timeline of its lineage, up to the fork", () => {
  const known = branches.map((branch) => ({ ...branch, timeline: `t${branch.epoch}` }));
  for (const [epoch, position, timeline, expected] of [
    [3, 500, "t3", true],
    [3, 120, "t1", true],
    [3, 121, "t1", false],
    [3, 110, "t2", false],
    [1, 900, "t1", true],
    [1, 110, "t3", false],
    [1, 110, undefined, true],
  ]) {
    assert.is(
      isInHistory(known, { epoch, position, timeline }),
      expected,
      `${epoch}/${position}/${timeline}`,
    );
  }

  assert.is(followMethod(known, 3, { epoch: 3, position: 500, timeline: "by hand" }), "replace");
  assert.ok(isInHistory(branches, { epoch: 3, position: 500, timeline: "t3" }), "a record of release 0.5.0");
});

test("a rewind into a later epoch is no regression, and a lower position or epoch is", () => {
  const reached = { epoch: 2, position: 200 };
  assert.not.ok(hasRegressed(reached, reached));
  assert.not.ok(hasRegressed(reached, { epoch: 3, position: 150 }));
  assert.ok(hasRegressed(reached, { epoch: 2, position: 199 }));
  assert.ok(hasRegressed(reached, { epoch: 1, position: 900 }));
});

test("after an accepted loss, a longer log is kept aside", () => {
  const forced = withBranch(branches, { epoch: 4, parent: 3, fork: 200, isLossy: true });
  assert.is(followMethod(forced, 4, { epoch: 3, position: 201 }), "replace");
  assert.is(followMethod(forced, 4, { epoch: 3, position: 200 }), "stream");
});

test("the history is bounded, and an instance of a forgotten epoch is cloned", () => {
  let history = branches;
  for (let epoch = 4; epoch <= 200; epoch++) {
    history = withBranch(history, { epoch, parent: epoch - 1, fork: 100 * epoch });
  }

  assert.ok(history.length <= 40);
  assert.is(followMethod(history, 200, { epoch: 199, position: 19_950 }), "stream");
  assert.is(followMethod(history, 200, { epoch: 5, position: 550 }), "clone");
});

test.run();
