import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewEvent } from "../../../src/api/views/event.ts";
import type { ClusterState } from "../../../src/core/cluster/state.ts";
import { machine } from "../../core/cluster/state.ts";

const id = "a".repeat(32);

const stateWith = (name?: string): Pick<ClusterState, "machines"> => {
  const enrolled = { ...machine(id), ...(name === undefined ? {} : { name }) };
  return { machines: new Map([[id, enrolled as never]]) };
};

const event = { index: 7, at: 0, kind: "machine-up", message: `machine ${id} is up`, machine: id };

test("an event keeps its fields, and has the machine's name of now beside them", () => {
  const told = { id: "7.0", ...event };
  assert.equal(viewEvent(stateWith(), event, { index: 7, place: 0 }), told);
  assert.equal(viewEvent({ machines: new Map() }, event, undefined), event);
  assert.equal(viewEvent(stateWith("w1"), event, { index: 7, place: 0 }), {
    ...told,
    machineName: "w1",
    text: `machine w1 (${id}) is up`,
  });
});

test.run();
