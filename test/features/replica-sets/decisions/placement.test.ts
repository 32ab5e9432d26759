import { test } from "uvu";
import * as assert from "uvu/assert";
import { schedule } from "../../../../src/core/schedule/schedule.ts";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { instancesOf } from "../../../../src/features/datasets/options/replica-set.ts";
import { testCluster } from "../../../core/cluster/state.ts";

function scene(...machines) {
  const cluster = testCluster(...machines);
  const { state } = cluster;
  const choose = (unit) => schedule(createView(state, parseUnit), unit);

  const submit = (name, port) => {
    const text = `[Service]\nExecStart=/bin/db\n[X-Flotilla]\nPrimaryHook=/bin/hook\nData=/srv/${name}\nPort=${port}\n`;
    const units = instancesOf(`${name}@.service`);
    cluster.submit(Object.fromEntries(units.map((unit) => [unit, text])), "launched");
    return units;
  };

  /** Places the instances that fit, and returns their machines. */
  const place = (name) =>
    instancesOf(`${name}@.service`).flatMap((unit) => {
      const { decision } = choose(unit);
      return decision && cluster.do(decision).ok ? decision.machine : [];
    });

  const seat = (name, template = `${name}@.service`) => {
    for (const unit of instancesOf(template)) {
      const seat = { machine: state.placements.get(unit).machine, disk: unit, isJoining: true };
      assert.ok(cluster.do({ kind: "replica-seat", template, unit, seat, directory: `/srv/${name}` }).ok);
    }
  };

  const release = (name) => {
    for (const unit of instancesOf(`${name}@.service`)) {
      const { machine, bootId, generation } = state.placements.get(unit);
      const held = { machine, bootId, units: [{ unit, generation }] };
      assert.ok(
        cluster.do({ kind: "release", held, proof: { kind: "stopped", machine, bootId } }, undefined, 1).ok,
      );
    }
  };

  const start = (name, port) => submit(name, port) && place(name);

  const destroy = (name) => {
    cluster.do({ kind: "destroy", names: instancesOf(`${name}@.service`), wereGlobal: [] });
    release(name);
  };

  return { choose, submit, place, seat, release, start, destroy };
}

test("a second replica set with the same port is refused where the first one runs", () => {
  const { start, choose } = scene("m1", "m2", "m3");
  start("pg", "postgresql:5432");
  assert.equal(start("two", "other:5432"), []);

  const { refusals } = choose("two@1.service");
  assert.is(refusals.length, 3);

  for (const { constraint, message } of refusals) {
    assert.is(constraint, "Port=");
    assert.match(message, /^two@1\.service needs port 5432, which pg@\d\.service uses$/);
  }
});

test("another port, another protocol or other machines are accepted", () => {
  const { start } = scene("m1", "m2", "m3", "m4", "m5", "m6");
  const machines = [...start("pg", "db:5432"), ...start("two", "db:5432")];
  assert.is(new Set(machines).size, 6);
  assert.is(start("three", "db:5433").length, 3);
  assert.is(start("four", "db:5432/udp").length, 3);
});

test("an instance that is away keeps the port of its seat, until it is destroyed", () => {
  const { start, seat, release, place, destroy } = scene("m1", "m2", "m3");
  start("pg", "db:5432");
  seat("pg");
  release("pg");
  assert.equal(start("two", "db:5432"), []);
  assert.is(place("pg").length, 3);

  destroy("pg");
  assert.is(place("two").length, 3);
  assert.equal(start("pg", "db:5432"), []);
});

test("sets that already share a port return to their seats", () => {
  const { start, submit, seat, release, place } = scene("m1", "m2", "m3");
  start("pg", "db:5432");

  const machines = start("two", "db:5433");
  seat("two");
  submit("two", "db:5432");
  release("two");
  assert.equal(place("two"), machines);
});

test.run();
