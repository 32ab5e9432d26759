import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { decideReplicaSet } from "../../../../src/features/replica-sets/decisions/election.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const template = "db@.service";
const numbers = [1, 2, 3];
const unitOf = (number) => `db@${number}.service`;

/** The successor of instance 1 when all three instances are sealed, with equal logs unless `reports` says otherwise. */
function successor({ reports = {}, drained = "", target = undefined } = {}) {
  const cluster = testCluster("m1", "m2", "m3");
  const text = "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nPrimaryHook=/bin/hook\nData=/srv/db\n";
  cluster.submit(Object.fromEntries(numbers.map((number) => [unitOf(number), text])), "launched");
  if (drained) assert.ok(cluster.do({ kind: "set-drained", machine: drained, isDrained: true }).ok);

  const set = {
    ...{ phase: "sealing", epoch: 2, primary: unitOf(1), isLeased: true, data: "data" },
    branches: [{ epoch: 1, parent: null, fork: 0 }],
    election: { target },
    seats: Object.fromEntries(
      numbers.map((number) => [
        unitOf(number),
        { machine: `m${number}`, disk: unitOf(number), isJoining: false },
      ]),
    ),
  };

  const lastCall = (unit) => ({
    ...{ verb: "seal", epoch: 2 },
    report: {
      role: "sealed",
      promised: 2,
      data: "data",
      disk: unit,
      epoch: 1,
      position: 100,
      ...reports[unit],
    },
  });

  const view = createView(cluster.state, parseUnit);
  return decideReplicaSet({ view, machines: new Map(), template, set, lastCall }).task.command.unit;
}

test("among equal logs, the first standby succeeds", () => assert.is(successor(), unitOf(2)));

test("an instance on a drained machine comes last", () => assert.is(successor({ drained: "m2" }), unitOf(3)));

test("logical slots count for more than a drain", () =>
  assert.is(successor({ drained: "m3", reports: { [unitOf(3)]: { slots: ["a"] } } }), unitOf(3)));

test("the target of a switchover comes first, but never with a shorter log", () => {
  const target = unitOf(3);
  assert.is(successor({ target, reports: { [unitOf(2)]: { slots: ["a"] } } }), target);
  assert.is(successor({ target, reports: { [target]: { position: 99 } } }), unitOf(2));
});

test("after a restore without one machine, the survivor with the longest log is proposed but not promoted", () => {
  const cluster = testCluster("m2", "m3");
  const text = "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nPrimaryHook=/bin/hook\nData=/srv/db\n";
  cluster.submit(Object.fromEntries(numbers.map((number) => [unitOf(number), text])), "launched");

  const seats = Object.fromEntries(numbers.map((number) => [unitOf(number), { machine: `m${number}` }]));

  const decide = (third) => {
    const reports = { [unitOf(2)]: { position: 100 }, [unitOf(3)]: third };

    const lastCall = (unit) =>
      reports[unit] && { report: { role: "detached", data: "data", epoch: 1, ...reports[unit] } };

    const [view, set] = [createView(cluster.state, parseUnit), { phase: "new", data: "data", seats }];
    const { task, note } = decideReplicaSet({ view, machines: new Map(), template, set, lastCall });
    assert.is(task, undefined);
    return note;
  };

  assert.match(decide({ position: 101 }), "switchover db@3.service --accept-data-loss");
  assert.match(decide({ position: 0 }), /position unknown.*switchover INSTANCE/);

  for (const unknown of [undefined, { role: "starting", position: 0 }]) {
    assert.not.match(decide(unknown), "switchover");
  }
});

test.run();
