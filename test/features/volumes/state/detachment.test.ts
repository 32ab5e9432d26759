import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { leftOn, volumeOf } from "../../../../src/features/volumes/state/ownership.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const unit = "flotilla-attach@db.service";

function clusterWithVolume() {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ [unit]: "[Service]\n" });

  const bootOf = (machine: string) => `boot-of-${machine}`;

  const place = (machine: string) =>
    cluster.do({
      ...{ kind: "place", machine, bootId: bootOf(machine), reason: "" },
      units: [{ unit, exclusive: true, resources: [] }],
    });

  const release = (machine: string) => {
    const { generation } = cluster.state.placements.get(unit)!;
    const bootId = bootOf(machine);
    const proof = { kind: "stopped", machine, bootId } as const;
    return cluster.do({ kind: "release", held: { machine, bootId, units: [{ unit, generation }] }, proof });
  };

  const step = (what: string, machine: string) =>
    cluster.do({ kind: "volume-step", volume: "db", unit, machine, what, problem: null });

  const begin = (owner = "m1") =>
    cluster.do({ kind: "volume-detaching", volume: "db", owner, by: "m2", limitS: 60 });

  const end = (owner: string | null = "m1", code?: string) => {
    const problem = code === undefined ? null : { code, message: "it went wrong", owner: null };
    return cluster.do({ kind: "volume-detached", volume: "db", owner, by: "m2", problem });
  };

  const told = () =>
    cluster.state.events
      .map(worded)
      .filter(({ kind }) => kind === "volume")
      .map(({ message }) => message);

  return { ...cluster, place, release, step, begin, end, told, left: () => leftOn(cluster.state, "db") };
}

test("a volume is left on a machine that was given up with it, until it is detached or goes elsewhere", () => {
  const { place, release, step, left } = clusterWithVolume();
  assert.is(left(), undefined);

  place("m1");
  step("attached", "m1");
  assert.is(left(), undefined, "it is in use");

  release("m1");
  assert.is(left(), "m1");

  place("m2");
  assert.is(left(), undefined, "m2 takes it from m1 by itself");

  step("detached", "m2");
  release("m2");
  assert.is(left(), undefined, "m2 has detached it in order");

  place("m1");
  step("attached", "m1");
  step("detached", "m1");
  step("attached", "m1");
  release("m1");
  assert.is(left(), "m1", "it was restarted there");
});

test("while it is detached from a machine it cannot be placed there, and can elsewhere", () => {
  const { place, release, begin, end, state, told } = clusterWithVolume();
  assert.not(begin().ok, "nothing is left there");

  place("m1");
  assert.not(begin().ok, "it is in use");

  release("m1");
  assert.not(begin("m2").ok, "m2 was never given up with it");
  assert.ok(begin().ok);
  assert.not(begin().ok, "once at a time");

  const refused = place("m1");
  assert.is(refused.ok ? "" : refused.code, "volume-detaching");

  const later = loadState(saveState(state));
  assert.is(saveState(later), saveState(state), "equal states are equal texts");
  assert.equal(volumeOf(later, "db").detaching, { owner: "m1", by: "m2", limitS: 60 });
  assert.ok(end().ok);
  assert.not(end().ok);
  assert.ok(place("m1").ok);
  assert.equal(told(), [
    "volume db is unused: machine m2 is detaching it from m1",
    "volume db detached from machine m1 by machine m2",
  ]);
});

test("it goes elsewhere meanwhile: what comes of it changes nothing there", () => {
  const { place, release, begin, end, state, step } = clusterWithVolume();
  place("m1");
  release("m1");
  begin();
  assert.ok(place("m2").ok);

  step("attached", "m2");
  assert.ok(end("m1", "driver-failed").ok);

  const { holder, detaching, problem } = volumeOf(state, "db");
  assert.equal({ holder, detaching, problem }, { holder: "m2", detaching: null, problem: null });
});

test("it went elsewhere and was left there, too: that is still to be done", () => {
  const { place, release, begin, end, step, left } = clusterWithVolume();
  place("m1");
  release("m1");
  begin();
  place("m2");
  step("attached", "m2");
  release("m2");
  assert.ok(end("m1").ok);
  assert.is(left(), "m2");
});

test("one that failed is told once, and is still to be done; so it is when nobody has the volume", () => {
  const { place, release, begin, end, told, left } = clusterWithVolume();
  place("m1");
  release("m1");

  for (const _ of [1, 2]) {
    begin();
    end("m1", "driver-failed");
    assert.is(left(), "m1");
  }

  assert.is(told().filter((line) => line.includes("could not be detached: driver-failed")).length, 1);
  assert.ok(end(null).ok);
  assert.is(left(), undefined);
});

test("a restored cluster takes nothing from machines that the old one may have given it to since", () => {
  const { place, release, state, left } = clusterWithVolume();
  place("m1");
  release("m1");

  const waiting = { standing: "waiting", address: "" } as never;
  state.restored = { from: "old", machines: { m1: waiting } } as never;
  assert.is(left(), undefined);
});

test.run();
