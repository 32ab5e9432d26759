import { test } from "uvu";
import * as assert from "uvu/assert";
import { machineOfRollback, sharesFailure } from "../../src/cli/units/earlier-sentences.ts";

const observed = [1, 2].map((n) => ({ machine: { id: `m${n}`, address: `192.0.2.${n}` } }));
const sentence = { reason: "a.service failed on 192.0.2.2: systemd reports" };
const fields = { reason: "reworded", cause: { unit: "a.service", failedOn: "m2" } };

test("the machine of a rollback is found by its fields, or by its stored sentence", () => {
  for (const undone of [sentence, fields]) {
    assert.is(machineOfRollback({ name: "a.service", observed, undone }), "m2");
    assert.is(machineOfRollback({ name: "b.service", observed, undone }), undefined);
  }
});

test("a rollout claims only the rollbacks that have its cause", () => {
  assert.ok(sharesFailure({ undone: fields }, { ...fields, reason: "in other words" }));
  assert.not.ok(sharesFailure({ undone: fields }, { ...fields, cause: { unit: "b.service" } }));
  assert.ok(sharesFailure({ undone: sentence }, { reason: `${sentence.reason}; no unit was changed` }));
  assert.not.ok(sharesFailure({ undone: sentence }, { reason: "cancelled" }));
});

test.run();
