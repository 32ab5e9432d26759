import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { releasedOwners, volumeOf } from "../../../../src/features/volumes/state/ownership.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const unit = "flotilla-attach@db.service";

function clusterWithVolume() {
  const cluster = testCluster("m1", "m2", "m3");
  cluster.submit({ [unit]: "[Service]\n" });

  const place = (machine: string) =>
    cluster.do({
      ...{ kind: "place", machine, bootId: `boot-of-${machine}`, reason: "" },
      units: [{ unit, exclusive: true, resources: [] }],
    });

  const release = (machine: string, kind: "stopped" | "new-boot" = "stopped") => {
    const { generation } = cluster.state.placements.get(unit)!;
    const bootId = `boot-of-${machine}`;
    const proof = { kind, machine, bootId, now: "another" };
    return cluster.do({ kind: "release", held: { machine, bootId, units: [{ unit, generation }] }, proof });
  };

  const see = (what: string, machine: string) =>
    cluster.do({ kind: "volume-step", volume: "db", unit, machine, what, problem: null });

  const owners = (machine: string) => releasedOwners(cluster.state, "db", machine);
  return { ...cluster, place, release, see, owners };
}

test("a machine may take the volume from those whose release is proven, and from nobody else", () => {
  const { place, release, owners } = clusterWithVolume();
  assert.equal(owners("m1"), []);

  place("m1");
  assert.equal(owners("m1"), []);

  // As it lies on its failover target, without a gate: the holder is proven to have let go before anything starts there.
  assert.equal(owners("m2"), ["m1"]);
  release("m1");
  place("m2");
  assert.equal(owners("m2"), ["m1"]);

  // It never came to be attached to m2: m1 is still its owner.
  release("m2");
  place("m3");
  assert.equal(owners("m3"), ["m1", "m2"]);

  release("m3");
  place("m1");
  assert.equal(owners("m1"), ["m2", "m3"]);
});

test("who has the volume after the last one let it go got it by somebody's hand, and keeps it", () => {
  const { state, place, release, owners, see } = clusterWithVolume();
  place("m1");
  see("attached", "m1");
  see("detached", "m1");
  release("m1");
  place("m2");
  assert.equal(owners("m2"), []);

  see("attached", "m2");
  release("m2");
  place("m3");
  assert.equal(owners("m3"), ["m2"], "it was not seen to let go");

  see("attached", "m3");
  see("detached", "m3");
  state.moves.set(unit, "m1");
  release("m3");
  place("m1");
  assert.equal(owners("m1"), [], "nor was it taken on its way: who has it now may have waited long for m1");
});

test("the last that was seen of a machine is not the last that it did", () => {
  const { place, release, owners, see } = clusterWithVolume();

  const restarted = () => {
    place("m1");
    see("attached", "m1");
    see("detached", "m1");
  };

  restarted();
  release("m1", "new-boot");
  place("m2");
  assert.equal(owners("m2"), ["m1"], "it attached it again, and died");

  release("m2");
  restarted();
  see("not attached", "m1");
  release("m1");
  place("m2");
  assert.equal(owners("m2"), ["m1"], "its driver was stopped halfway");
});

test("a new start in the same place may attach the volume, and be stopped before anybody sees that", () => {
  const { state, place, release, owners, see, do: apply } = clusterWithVolume();
  place("m1");
  see("attached", "m1");
  see("detached", "m1");

  const { generation } = state.placements.get(unit)!;
  const held = { machine: "m1", bootId: "boot-of-m1", units: [{ unit, generation }] };
  apply({ kind: "renew-generation", held, reason: "asked for" });
  release("m1");
  place("m2");
  assert.equal(owners("m2"), ["m1"]);
});

test("a person's word holds until the volume is released the next time, and never against who has it", () => {
  const { place, release, owners, do: apply } = clusterWithVolume();
  place("m1");

  const say = (owner: string) => apply({ kind: "release-volume", volume: "db", owner, operator: "ann" });
  assert.ok(say("i-1").ok);
  assert.equal(owners("m1"), ["i-1"]);

  const refused = say("m1");
  assert.is(refused.ok ? "" : refused.code, "volume-in-use");

  release("m1");
  place("m1");
  assert.equal(owners("m1"), []);
});

test("a person's word is about what waits for the volume now: where nothing does, it is none", () => {
  const { place, release, owners, do: apply, state } = clusterWithVolume();
  place("m1");

  const step = { kind: "volume-step", volume: "db", unit, machine: "m1", what: "not attached" } as const;
  apply({ ...step, problem: { code: "volume-held", message: "somebody has it", owner: "i-1" } });
  release("m1");

  const refused = apply({ kind: "release-volume", volume: "db", owner: "i-1", operator: "ann" });
  assert.is(refused.ok ? "" : refused.code, "volume-not-held");

  place("m1");
  assert.equal(owners("m1"), [], "who has it by now may be alive");

  const address = state.machines.get("m1")!.address;
  assert.not(apply({ kind: "release-volume", volume: "db", owner: address, operator: "ann" }).ok);
});

test("a person's word about an owner ends once the volume was taken from him: who has it later is another matter", () => {
  for (const end of ["attached", "renewed", "asked for again"] as const) {
    const { state, place, owners, do: apply } = clusterWithVolume();
    place("m1");
    apply({ kind: "release-volume", volume: "db", owner: "i-1", operator: "ann" });

    const step = { kind: "volume-step", volume: "db", unit, machine: "m1", problem: null } as const;
    apply({ ...step, what: "not attached" });
    assert.equal(owners("m1"), ["i-1"]);

    if (end === "attached") {
      apply({ ...step, what: "attached" });
    } else if (end === "asked for again") {
      apply({ kind: "set-desired", names: [unit], desired: "launched", again: [unit] });
    } else {
      const { generation } = state.placements.get(unit)!;
      const held = { machine: "m1", bootId: "boot-of-m1", units: [{ unit, generation }] };
      assert.ok(
        apply({ kind: "renew-generation", held, reason: "the unit's permission to run was withdrawn" }).ok,
      );
    }

    assert.equal(owners("m1"), []);
  }
});

test("each step is told once, with what went wrong", () => {
  const { state, place, do: apply } = clusterWithVolume();
  place("m1");

  const problem = { code: "volume-held", message: "somebody has it", owner: "i-1" };
  const step = { kind: "volume-step", volume: "db", unit, machine: "m1" } as const;

  const told = () =>
    state.events
      .map(worded)
      .filter(({ kind }) => kind === "volume")
      .map(({ message }) => message);

  apply({ ...step, what: "not attached", problem });
  assert.equal(volumeOf(state, "db").problem, problem);

  apply({ ...step, what: "attached", problem: null });
  apply({ ...step, what: "attached", problem: null });
  assert.is(volumeOf(state, "db").problem, null);
  assert.equal(told(), [
    `volume db: ${unit} is not attached on machine m1: volume-held: somebody has it`,
    `volume db: ${unit} is attached on machine m1`,
  ]);
});

test("volumes are in snapshots, and absent in those of before", () => {
  const { state, place } = clusterWithVolume();
  place("m1");
  assert.equal(loadState(saveState(state)).volumes, state.volumes);

  const { volumes: _none, ...before } = JSON.parse(saveState(state));
  assert.is(loadState(JSON.stringify(before)).volumes.size, 0);
});

test.run();
