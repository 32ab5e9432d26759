import { test } from "uvu";
import * as assert from "uvu/assert";
import { emptyLedger, judge } from "./judge.ts";
import { batchesOf, generateLife, LIMITS_S, stateAfter } from "./lives.ts";

const { tight, ample } = LIMITS_S;
const lifeWith = (hasCopies, limitS = null) => ({ seed: 7, kind: "package", hasCopies, limitS, periods: [] });

/** Round N is at second 10 N, and writes N. */
const answer = (machine, round, ...earlier) => ({
  ...{ machine, round, atMs: round * 10_000 },
  ...{ written: String(round), read: [...earlier, round].map(String) },
});

const succeeded = { line: "flotillactl", isSuccess: true, output: "" };
const refused = (output) => ({ line: "flotillactl", isSuccess: false, output });

/** The service has made writes 1 to 3 on m1. Returns the rules that the following steps break. */
function rulesAfter(life, ...steps) {
  const first = { step: "apply", answers: [answer("m1", 1), answer("m1", 2, 1), answer("m1", 3, 1, 2)] };
  let ledger = emptyLedger;

  return [first, ...steps].flatMap(({ answers = [], ...step }) => {
    const serving = answers.slice(-1).map(({ machine }) => machine);
    const observation = { name: "s7", beganMs: 35_000, commands: [succeeded], answers, serving, ...step };
    const result = judge(life, ledger, observation);

    ledger = result.ledger;
    return result.violations.map(({ rule }) => rule);
  });
}

const cut = { step: "power-cut", struck: "m1", commands: [], copiedMs: 15_000 };

test("a planned step loses nothing, whatever the limit", () => {
  const life = lifeWith(true, ample);
  assert.equal(rulesAfter(life, { step: "move", answers: [answer("m2", 4, 1, 2, 3)] }), []);
  assert.equal(rulesAfter(life, { step: "move", answers: [answer("m2", 4, 1, 2)] }), ["lost-writes"]);
});

test("a loss counts although the service later returns to its data", () => {
  const answers = [answer("m2", 4), answer("m1", 5, 1, 2, 3, 4)];
  assert.equal(rulesAfter(lifeWith(false), { step: "reboot", answers }), ["lost-writes"]);
});

test("a failover loses only what its limit allows, and nothing that was copied", () => {
  const keeping = (...kept) => ({ ...cut, answers: [answer("m2", 9, ...kept)] });

  assert.equal(rulesAfter(lifeWith(true, ample), keeping(1)), []);
  assert.equal(rulesAfter(lifeWith(true, tight), keeping(1, 2)), []);
  assert.equal(rulesAfter(lifeWith(true, tight), keeping(1)), ["lost-writes"]);
  assert.equal(rulesAfter(lifeWith(true), keeping(1, 2)), ["lost-writes"]);
  assert.equal(rulesAfter(lifeWith(true, ample), keeping()), ["lost-writes"]);
  assert.equal(rulesAfter(lifeWith(false, ample), keeping(1, 2)), ["lost-writes"]);
  assert.equal(rulesAfter(lifeWith(true, ample), { ...keeping(1, 2), struck: undefined }), ["lost-writes"]);
});

test("an outage excuses a loss only until the service has run again", () => {
  const life = lifeWith(true, ample);
  const lossy = { answers: [answer("m2", 9, 1, 2)] };
  assert.equal(rulesAfter(life, { step: "stop" }, cut, { step: "recover" }, { step: "start", ...lossy }), []);

  const whole = { ...cut, answers: [answer("m3", 4, 1, 2, 3)] };
  const recovered = { step: "recover", answers: [answer("m3", 5, 1, 2, 3, 4)] };
  assert.equal(rulesAfter(life, whole, recovered, { step: "move", ...lossy }), ["lost-writes"]);
});

test("a restore undoes only the writes since its backup", () => {
  const keeping = (...kept) => ({
    step: "restore",
    answers: [answer("m1", 4, 1, 2, 3), answer("m1", 5, ...kept)],
  });
  assert.equal(rulesAfter(lifeWith(true), keeping(1, 2, 3)), []);
  assert.equal(rulesAfter(lifeWith(true), keeping(1, 2)), ["lost-writes"]);
});

test("a service may be down only for an absent machine that it needs, and why must say so", () => {
  const why = "the data of s7 are on m1.\n    flotillactl data accept-loss s7";
  assert.equal(rulesAfter(lifeWith(true), { ...cut, why }), []);
  assert.equal(rulesAfter(lifeWith(false, ample), { ...cut, why: "the data of s7 are on m1." }), []);

  assert.equal(rulesAfter(lifeWith(true, ample), { ...cut, why }), ["down"]);
  assert.equal(rulesAfter(lifeWith(true), { ...cut, why, struck: undefined }), ["down"]);
  assert.equal(rulesAfter(lifeWith(true), { ...cut, why, step: "recover" }), ["down"]);
  assert.equal(rulesAfter(lifeWith(true), { ...cut, why: "the data of s7 are on m1." }), ["down"]);
  assert.equal(rulesAfter(lifeWith(false), { ...cut, why: "the data of s7 are on m2.\nRecent events: m1" }), [
    "down",
  ]);
});

test("a refusal must protect data, and name the service", () => {
  const move = (output) => ({
    step: "move",
    commands: [refused(output)],
    answers: [answer("m1", 4, 1, 2, 3)],
  });
  assert.equal(rulesAfter(lifeWith(false), move("s7.service would lose its state")), []);
  assert.equal(rulesAfter(lifeWith(false), move("s70.service would lose its state")), ["refused"]);
  assert.equal(rulesAfter(lifeWith(true), move("s7.service would lose its state")), ["refused"]);

  const rename = { ...move(""), step: "rename" };
  assert.equal(rulesAfter(lifeWith(true), { ...rename, commands: [refused("s7"), succeeded] }), []);
  assert.equal(rulesAfter(lifeWith(true), { ...rename, commands: [refused("s7"), refused("s7")] }), [
    "refused",
  ]);
});

test("files on two machines need a refusal that names both", () => {
  const adopt = (...commands) => ({
    ...{ step: "adopt-ambiguous", sources: ["m1", "m2"], commands },
    answers: [answer("m1", 4, 1, 2, 3)],
  });

  assert.equal(rulesAfter(lifeWith(false), adopt(refused("m1 and m2 have files"), succeeded)), []);
  assert.equal(rulesAfter(lifeWith(false), adopt(refused("m1 has files"), succeeded)), ["refused"]);
  assert.equal(rulesAfter(lifeWith(false), adopt(succeeded)), ["false-success"]);
});

test("a success has had its effect, and one copy runs", () => {
  const answers = [answer("m1", 4, 1, 2, 3)];
  for (const step of ["stop", "destroy", "move", "drain"]) {
    assert.equal(rulesAfter(lifeWith(true), { step, struck: "m1", answers }), ["false-success"], step);
  }

  assert.equal(rulesAfter(lifeWith(true), { step: "stop" }, { step: "restore" }), ["down"]);
  assert.equal(rulesAfter(lifeWith(true), { ...cut, answers, serving: ["m1", "m2"] }), ["two-copies"]);
});

test("fifty seeds have every kind and step, end with running services, and need two clusters", () => {
  const lives = Array.from({ length: 50 }, (_, index) => generateLife(index + 1));
  assert.is(new Set(lives.map(({ kind }) => kind)).size, 8);
  assert.is(new Set(lives.flatMap(({ periods }) => periods.flat())).size, 9);

  for (const { periods } of lives) {
    assert.is(
      periods.flat().reduce((state, step) => stateAfter(step, state), "absent"),
      "running",
    );
  }

  const batches = batchesOf(lives);
  assert.is(batches.length, 2);
  assert.equal(batchesOf([generateLife(17)])[0].sharedSteps, batches[0].sharedSteps);
});

test.run();
