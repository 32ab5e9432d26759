import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command, PlacementRefs } from "../../../src/core/cluster/command.ts";
import { HISTORY_MAX } from "../../../src/core/cluster/placement-history.ts";
import { loadState, saveState } from "../../../src/core/cluster/state.ts";
import type { Proof } from "../../../src/core/lease/proof.ts";
import { testCluster } from "./state.ts";

const unit = "x.service";
const boot = (machine: string) => `boot-of-${machine}`;

const proofs = {
  stopped: (machine: string): Proof => ({ kind: "stopped", machine, bootId: boot(machine) }),
  bound: (machine: string): Proof => ({
    ...{ kind: "lease-bound", machine, bootId: boot(machine), since: "suspicion", waitedMs: 5200 },
  }),
  reboot: (machine: string): Proof => ({ kind: "new-boot", machine, bootId: boot(machine), now: "b2" }),
};

/** A cluster with `unit` launched, and words for what happens to it. */
function scene() {
  const cluster = testCluster("a", "b");
  cluster.submit({ [unit]: "[Service]\nExecStart=/bin/sleep infinity\n" }, "launched");

  const run = (atMs: number, command: Command) => {
    const answer = cluster.do(command, undefined, atMs);
    assert.is(answer.ok, true, JSON.stringify(answer));
  };

  const held = (machine: string): PlacementRefs => ({
    ...{ machine, bootId: boot(machine) },
    units: [{ unit, generation: cluster.state.placements.get(unit)?.generation ?? 0 }],
  });

  const place = (atMs: number, machine: string) =>
    run(atMs, {
      ...{ kind: "place", machine, bootId: boot(machine), reason: "test" },
      units: [{ unit, exclusive: true, resources: [] }],
    });

  const last = () => cluster.state.stays.get(unit)?.at(-1);
  return { cluster, run, held, place, last };
}

test("a lost machine's unit has been away since the suspicion", () => {
  const { run, held, place, last } = scene();
  place(1_000, "a");
  run(5_000, { kind: "suspect", machine: "a", reason: "silence" });
  run(10_200, { kind: "lose", held: held("a"), proof: proofs.bound("a") });

  assert.equal(last()?.left, {
    at: 10_200,
    why: "its machine was lost: silence",
    proof: "lease-bound",
    proven: "the lease of a has expired: 5.2 s since the machine became suspect",
    awayFrom: 5_000,
    cause: "outage",
  });

  place(10_300, "b");
  assert.equal(last(), {
    ...{
      machine: "b",
      address: "192.0.2.98",
      generation: 3,
      since: 10_300,
      reason: "test",
      leaving: null,
      left: null,
    },
  });
});

test("a move counts from when it was agreed on, also after a suspicion that was withdrawn", () => {
  const { cluster, run, held, place, last } = scene();
  place(1_000, "a");
  run(2_000, { kind: "suspect", machine: "a", reason: "silence" });
  run(2_500, { kind: "machine-up", machine: "a", bootId: boot("a") });
  run(6_000, { kind: "move", to: "b", from: [held("a")], reason: "asked for" });
  run(6_400, { kind: "release", held: held("a"), proof: proofs.stopped("a") });

  const { why, awayFrom } = last()?.left ?? {};
  assert.equal({ why, awayFrom }, { why: "it was moved: asked for", awayFrom: 6_000 });
  assert.is(cluster.state.machines.get("a")?.suspected, null);
});

test("a reboot counts from the suspicion of the boot that ended", () => {
  const { run, held, place, last } = scene();
  place(1_000, "a");
  run(2_000, { kind: "suspect", machine: "a", reason: "silence" });
  run(4_000, { kind: "machine-up", machine: "a", bootId: "b2" });
  run(4_100, { kind: "release", held: held("a"), proof: proofs.reboot("a") });

  const { why, awayFrom } = last()?.left ?? {};
  assert.equal({ why, awayFrom }, { why: "its machine was rebooted", awayFrom: 2_000 });
});

test("what nobody wants to run is not away", () => {
  const { run, held, place, last } = scene();
  place(1_000, "a");
  run(2_000, { kind: "set-desired", names: [unit], desired: "inactive", again: [] });
  run(2_300, { kind: "release", held: held("a"), proof: proofs.stopped("a") });

  const { why, awayFrom } = last()?.left ?? {};
  assert.equal({ why, awayFrom }, { why: "it was unloaded", awayFrom: null });
});

test("stays are bounded, survive a snapshot and go with their unit", () => {
  const { cluster, run, held, place } = scene();
  for (let round = 0; round < HISTORY_MAX + 3; round++) {
    place(round * 10, "a");
    run(round * 10 + 5, { kind: "release", held: held("a"), proof: proofs.stopped("a") });
  }

  const stays = cluster.state.stays.get(unit) ?? [];
  assert.is(stays.length, HISTORY_MAX);
  assert.is(stays.at(-1)?.since, (HISTORY_MAX + 2) * 10);

  const loaded = loadState(saveState(cluster.state));
  assert.equal(loaded.stays.get(unit), stays);

  cluster.do({ kind: "destroy", names: [unit], wereGlobal: [] });
  assert.is(cluster.state.stays.has(unit), false);
});

test("a snapshot from before has none", () => {
  const { stays: _, ...old } = JSON.parse(saveState(scene().cluster.state));
  assert.is(loadState(JSON.stringify(old)).stays.size, 0);
});

test.run();
