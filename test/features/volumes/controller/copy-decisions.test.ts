import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  addAnswer,
  type CopiesObservation,
  changeToRecord,
  nextQuestionMs,
  noObservation,
} from "../../../../src/features/volumes/controller/replicas.ts";
import type {
  CopiesAnswer,
  CopiesRecord,
  Copy,
  CopyState,
} from "../../../../src/features/volumes/state/replicas.ts";

const copiesOf = (...states: CopyState[]): Copy[] =>
  states.map((state, i) => ({ name: `m${i + 1}`, state, left: null }));

const told = (...states: CopyState[]): CopiesAnswer => ({ kind: "reported", copies: copiesOf(...states) });
const failed: CopiesAnswer = { kind: "failed", problem: { code: "driver-timeout", message: "too slow" } };
const after = (...answers: CopiesAnswer[]): CopiesObservation => answers.reduce(addAnswer, noObservation);

const agreed = (...states: CopyState[]): CopiesRecord => ({
  copies: states.map((state, i) => ({ name: `m${i + 1}`, state, since: 0, lostAt: null })),
  problem: null,
});

const newStates = (sight: CopiesObservation, known: CopiesRecord | undefined) =>
  changeToRecord(sight, known)?.copies.map(({ state }) => state);

test("what is told is agreed on once", () => {
  const sight = after(told("whole", "whole"));
  assert.equal(newStates(sight, undefined), ["whole", "whole"]);
  assert.is(changeToRecord(sight, agreed("whole", "whole")), undefined);
  assert.is(changeToRecord(noObservation, agreed("whole")), undefined);
});

test("a copy that is away counts at once; one that is only behind, when it was told twice", () => {
  assert.equal(newStates(after(told("whole", "whole"), told("whole", "away")), agreed("whole", "whole")), [
    "whole",
    "away",
  ]);

  const once = after(told("whole", "whole"), told("whole", "rebuilding"));
  assert.is(changeToRecord(once, agreed("whole", "whole")), undefined);
  assert.is(nextQuestionMs(once, true), 2_000);

  const twice = addAnswer(once, told("whole", "rebuilding"));
  assert.equal(newStates(twice, agreed("whole", "whole")), ["whole", "rebuilding"]);

  // In between it was whole: each time it may be what is written just then.
  const again = addAnswer(addAnswer(once, told("whole", "whole")), told("whole", "rebuilding"));
  assert.is(changeToRecord(again, agreed("whole", "whole")), undefined);
});

test("one that comes back is rebuilding at once, and so is one that a new leader sees first", () => {
  const back = after(told("whole", "away"), told("whole", "rebuilding"));
  assert.equal(newStates(back, agreed("whole", "away")), ["whole", "rebuilding"]);
  assert.equal(newStates(after(told("rebuilding")), undefined), ["rebuilding"]);
});

test("one failure is none, two are a problem, and what was known stays", () => {
  const known = agreed("whole", "away");
  assert.is(changeToRecord(after(told("whole", "away"), failed), known), undefined);

  const sight = after(told("whole", "away"), failed, failed);
  assert.is(changeToRecord(sight, known)?.problem?.code, "driver-timeout");
  assert.is(changeToRecord(sight, { ...known, problem: { code: "driver-timeout", message: "" } }), undefined);

  const again = addAnswer(sight, told("whole", "away"));
  assert.equal(newStates(again, { ...known, problem: { code: "driver-timeout", message: "" } }), [
    "whole",
    "away",
  ]);
});

test("it is asked sooner while something is wrong, and rarely where nobody can tell", () => {
  assert.is(nextQuestionMs(after(told("whole", "whole")), true), 5_000);
  assert.is(nextQuestionMs(after(told("whole", "away")), true), 2_000);
  assert.is(nextQuestionMs(after(failed), true), 10_000);
  assert.is(nextQuestionMs(noObservation, false), 60_000);
});

test.run();
