import { test } from "uvu";
import * as assert from "uvu/assert";
import { apply } from "../../../src/core/cluster/apply.ts";
import type { Command } from "../../../src/core/cluster/command.ts";
import { worded } from "../../../src/core/cluster/events.ts";
import {
  awaitedMachines,
  isUnaccounted,
  removedMachineOfOldCluster,
  restoreState,
} from "../../../src/core/cluster/restore.ts";
import { loadState, saveState } from "../../../src/core/cluster/state.ts";
import { pauseMaxMs } from "../../../src/core/lease/bound.ts";
import { releasedOwners } from "../../../src/features/volumes/state/ownership.ts";
import { machine, testCluster } from "./state.ts";

const service = "[Service]\nExecStart=/bin/sleep infinity\n";

const place = (unit: string, on: string, exclusive: boolean): Command => ({
  kind: "place",
  machine: on,
  bootId: `boot-of-${on}`,
  units: [{ unit, exclusive, resources: [] }],
  reason: "test",
});

const up = (machine: string): Command => ({ kind: "machine-up", machine, bootId: `boot-of-${machine}` });

const account = (machine: string): Command => ({
  kind: "account",
  machine,
  bootId: `boot-of-${machine}`,
  found: ["x.service"],
});

/** A cluster of two machines with an exclusive unit on the first, restored as "new". */
function restored() {
  const old = testCluster("a", "b");
  old.submit({ "x.service": service, "y.service": service, "z.service": service }, "launched");
  old.do(place("x.service", "a", true));

  const state = restoreState(loadState(saveState(old.state)), "new", { savedAt: 5, at: 6 });
  let index = 1;

  const run = (command: Command, term = 3) =>
    apply(state, { index: ++index, term }, { epoch: term, at: 7, command }).answer;

  return { old: old.state, state, run };
}

test("an outage that began before the restore is reported as a lower bound", () => {
  const { state, run } = restored();
  const { generation } = state.placements.get("x.service");
  const held = [{ machine: "a", bootId: "boot-of-a", units: [{ unit: "x.service", generation }] }];
  run({ kind: "confirm-dead", machine: "a", held, operator: "root", earlyMs: 0 });
  for (const command of [up("b"), account("b"), place("x.service", "b", true)]) run(command);
  run({ kind: "outage-ended", unit: "x.service", machine: "b" });
  assert.match(worded(state.events.at(-1)).message, "after an outage of at least");
});

test("a restored state is another cluster's, whose machines all wait", () => {
  const { old, state } = restored();
  assert.is(state.cluster, "new");
  assert.equal(awaitedMachines(state), ["a", "b"]);
  assert.equal(
    [...state.machines.values()].map(({ status }) => status),
    ["enrolled", "enrolled"],
  );
  assert.equal(state.placements, old.placements);
  assert.is(old.cluster, "test");
  assert.equal(loadState(saveState(state)), state);
});

test("no exclusive unit is placed before every machine is adopted; others are", () => {
  const { state, run } = restored();
  run({ kind: "adopt-machine", machine: "a", from: "test" });
  run(up("a"));
  assert.is(run(account("a")).ok, true);

  const early = run(place("y.service", "a", true));
  assert.is(early.ok === false && early.code, "machine-waits");
  assert.is(run(place("z.service", "a", false)).ok, true);
  assert.is(run(account("b")).ok, false);
  assert.equal(awaitedMachines(state), ["b"]);

  run(up("b"));
  run(account("b"));
  assert.equal(state.restored?.machines["b"], { standing: "adopted", found: ["x.service"] });
  assert.is(run(place("y.service", "a", true)).ok, true);
});

test("a machine that is enrolled during a restore is awaited too, but not afterwards or in an earlier format", () => {
  const { state, run } = restored();
  run({ kind: "enrol", machine: machine("c") });

  for (const command of ["a", "b"].flatMap((id) => [up(id), account(id)])) {
    run(command);
  }

  assert.equal(awaitedMachines(state), ["c"]);
  assert.is(run(place("y.service", "a", true)).code, "machine-waits");

  run(up("c"));
  run(account("c"));
  run({ kind: "enrol", machine: machine("d") });
  assert.equal(awaitedMachines(state), []);
  assert.equal(
    [...state.machines.values()].filter((one) => isUnaccounted(state, one)).map(({ id }) => id),
    ["d"],
  );

  const earlier = restored();
  earlier.state.format = 15;
  earlier.run({ kind: "enrol", machine: machine("c") });
  assert.equal(awaitedMachines(earlier.state), ["a", "b"]);
});

test("a machine that was confirmed dead and removed is pursued until it is cleaned, or confirmed again", () => {
  const confirmation = { kind: "confirm-dead", machine: "b", held: [], operator: "root", earlyMs: 0 };
  for (const end of [{ kind: "end-pursuit", machine: "b", found: ["x.service"] }, confirmation]) {
    const { state, run } = restored();
    run(confirmation);
    run({ kind: "remove-machine", machine: "b" });
    run({ kind: "forget-machine", machine: "b" });
    assert.is(removedMachineOfOldCluster(state, "b")?.adoptedFrom, "test");
    assert.ok(run(end).ok);
    assert.is(removedMachineOfOldCluster(state, "b"), undefined);
  }
});

test("a machine that waits can neither be removed nor forgotten", () => {
  const { state, run } = restored();
  const removal = run({ kind: "remove-machine", machine: "b" });
  assert.is(removal.ok === false && removal.code, "machine-waits");

  state.machines.set("b", { ...state.machines.get("b")!, isRemoving: true });
  assert.is(run({ kind: "forget-machine", machine: "b" }).ok, false);
});

test("generations of the new cluster are none of the old one's, however long that lives on", () => {
  const { old, state, run } = restored();
  run({ kind: "set-desired", names: ["x.service"], desired: "launched", again: ["x.service"] });
  assert.ok(state.placements.get("x.service")!.generation > old.generation + 1e9);
});

test("a lease of the old cluster is counted with until the machine acknowledges ours", () => {
  const { state, run } = restored();
  const granted = () => state.machines.get("a")?.granted;
  run(up("a"));
  assert.equal(granted(), { termMs: pauseMaxMs, epoch: 0, isForeign: true });

  run({ kind: "lease-acknowledged", machine: "a", lease: state.lease });
  assert.is(granted(), null);
});

test("a volume is taken from machines of the old cluster until it was attached once, and on no word of then", () => {
  const old = testCluster("a", "b");
  const unit = "flotilla-attach@db.service";
  old.submit({ [unit]: service }, "launched");
  old.do(place(unit, "a", true));
  old.do({ kind: "release-volume", volume: "db", owner: "i-1", operator: "ann" });

  const state = restoreState(loadState(saveState(old.state)), "new", { savedAt: 5, at: 6 });

  const run = (command: Command, index: number) =>
    apply(state, { index, term: 3 }, { epoch: 3, at: 7, command }).answer.ok;

  for (const machine of ["a", "b"]) assert.ok(run(up(machine), 2) && run(account(machine), 3));
  assert.equal(releasedOwners(state, "db", "a"), ["b"]);
  assert.ok(
    run({ kind: "volume-step", volume: "db", unit, machine: "a", what: "attached", problem: null }, 5),
  );
  assert.equal(releasedOwners(state, "db", "a"), []);
});

test("of a volume that the old cluster did not have nothing is proven by its machines' adoption", () => {
  const { state, run } = restored();
  const unit = "flotilla-attach@new.service";
  for (const machine of ["a", "b"]) assert.ok(run(up(machine)).ok && run(account(machine)).ok);

  const contents = { name: unit, text: service, hash: "" };
  run({ kind: "submit", units: [contents], replace: false, again: [], wereGlobal: [] });
  assert.ok(run(place(unit, "a", true)).ok);
  assert.equal(releasedOwners(state, "new", "a"), [], "b has it by somebody's hand");
});

test("a planned pause is counted with until a later leader's lease is acknowledged", () => {
  const { state, run } = restored();
  const granted = () => state.machines.get("a")?.granted;
  run(up("a"));
  run({ kind: "lease-acknowledged", machine: "a", lease: state.lease });
  assert.is(run({ kind: "pause", termMs: pauseMaxMs + 1 }).ok, false);

  run({ kind: "pause", termMs: 60_000 });
  assert.equal(granted(), { termMs: 60_000, epoch: 3, isForeign: false });

  run({ kind: "lease-acknowledged", machine: "a", lease: state.lease });
  assert.equal(granted(), { termMs: 60_000, epoch: 3, isForeign: false });
  assert.equal(state.machines.get("b")?.granted?.isForeign, true, "it was not renewed");

  run({ kind: "lease-acknowledged", machine: "a", lease: state.lease }, 4);
  assert.is(granted(), null);
});

test.run();
