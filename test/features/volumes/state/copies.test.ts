import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import type { CopyState } from "../../../../src/features/volumes/state/replicas.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const unit = "mnt-db.mount";

function clusterWithCopies() {
  const cluster = testCluster("m1", "m2", "m3");
  cluster.submit({ [unit]: "[Mount]\nWhat=m1:/db\n[X-Flotilla]\nDriver=gluster\nVolume=db\n" });

  const about = { kind: "copies", unit, volume: "db" } as const;

  const tell = (...states: CopyState[]) => {
    const copies = states.map((state, i) => ({
      ...{ name: `m${i + 1}`, state },
      left: state === "rebuilding" ? ({ amount: 12, unit: "entries" } as const) : null,
    }));
    return cluster.do({ ...about, copies, problem: null });
  };

  const fail = (code: string) => cluster.do({ ...about, copies: [], problem: { code, message: "alas" } });
  const events = () => cluster.state.events.map(worded).filter(({ kind }) => kind === "copies");
  return { ...cluster, tell, fail, events, told: () => events().map(({ message }) => message) };
}

test("each change of a copy is an event, with how many are whole", () => {
  const { tell, told, events } = clusterWithCopies();
  tell("whole", "whole", "whole");
  tell("whole", "whole", "away");
  tell("whole", "whole", "rebuilding");
  tell("whole", "whole", "whole");

  assert.equal(told(), [
    "volume db: 3 of 3 replicas in sync",
    "volume db: the replica on m3 is offline: 2 of 3 replicas in sync",
    "volume db: the replica on m3 is rebuilding, 12 entries left: 2 of 3 replicas in sync",
    "volume db: the replica on m3 is in sync again after 0 s: 3 of 3 replicas in sync",
  ]);
  assert.equal(
    events().map(({ machine }) => machine),
    [undefined, "m3", "m3", "m3"],
  );
});

test("copies that come and go are told; what was lost before a leader looked too", () => {
  const { tell, told } = clusterWithCopies();
  tell("whole", "away");
  tell("whole", "away", "rebuilding");
  tell("whole");

  assert.equal(told(), [
    "volume db: the replica on m2 is offline: 1 of 2 replicas in sync",
    "volume db: 1 of 2 replicas in sync",
    "volume db: the replica on m3 is rebuilding, 12 entries left: 1 of 3 replicas in sync",
    "volume db: the replica on m2 was removed: 1 of 1 replicas in sync",
    "volume db: the replica on m3 was removed: 1 of 1 replicas in sync",
  ]);
});

test("what cannot be known is told once, and what was known stays", () => {
  const { tell, fail, told, state } = clusterWithCopies();
  tell("whole", "away");
  fail("driver-timeout");
  fail("driver-timeout");

  assert.equal(
    state.copies.get(unit)?.copies.map(({ state }) => state),
    ["whole", "away"],
  );

  tell("whole", "away");
  assert.equal(told().slice(2), [
    "volume db: replica state is unknown: driver-timeout: alas",
    "volume db: 1 of 2 replicas in sync",
  ]);
  assert.is(state.copies.get(unit)?.problem, null);
});

test("a copy keeps the time since when it is as it is", () => {
  const { tell, state } = clusterWithCopies();
  tell("whole", "away");

  const [first] = state.copies.get(unit)?.copies ?? [];
  tell("whole", "rebuilding");

  const [whole, rebuilding] = state.copies.get(unit)?.copies ?? [];
  assert.equal(whole, first);
  assert.is.not(rebuilding?.lostAt, null);
  assert.is(whole?.lostAt, null);
});

test("they are in snapshots, absent in those of before, and go with the mount", () => {
  const { tell, state, do: apply } = clusterWithCopies();
  tell("whole", "away");
  assert.equal(loadState(saveState(state)).copies, state.copies);

  const { copies: _none, ...before } = JSON.parse(saveState(state));
  assert.is(loadState(JSON.stringify(before)).copies.size, 0);

  apply({ kind: "destroy", names: [unit], wereGlobal: [] });
  assert.is(state.copies.size, 0);

  const late = tell("whole");
  assert.is(late.ok ? "" : late.code, "stale-decision");
});

test.run();
