import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitView } from "../../src/api/contract/unit.ts";
import { chooseTarget, type TargetArguments } from "../../src/cli/commands/ssh.ts";
import { machines } from "./fake-cluster.ts";

const unit = (name: string, on: readonly number[], isGlobal = false) => {
  const refs = on.map((number) => machines[number - 1]);
  const observed = refs.map((machine) => ({ machine, load: "loaded", active: "active", sub: "running" }));
  const placed = {
    name,
    isGlobal,
    isDestroyed: false,
    machine: isGlobal ? null : (refs[0] ?? null),
    observed,
  };

  return placed as unknown as UnitView;
};

const units = [
  unit("a.service", [2]),
  unit("g.mount", [1, 3], true),
  unit("one.mount", [3], true),
  unit("idle.service", []),
  unit("m1.service", [2]),
];

const choose = (wish: TargetArguments) => chooseTarget(wish, machines, units).metadata["host"];

const refusal = (wish: TargetArguments) => {
  try {
    return choose(wish);
  } catch (error) {
    return (error as { code?: string }).code;
  }
};

test("a machine by the beginning of its id, its address or its member's name", () => {
  for (const machine of ["f1ee2", "172.21.8.12", "m2", "f1ee2000..."]) {
    assert.is(refusal({ machine }), "m2", machine);
  }

  assert.is(refusal({ machine: "f1ee" }), "ssh-ambiguous");
  assert.is(refusal({ machine: "a.service" }), "machine-not-found");
});

test("a unit is where it runs, a global one only where it is the only one", () => {
  assert.is(choose({ unit: "a" }), "m2");
  assert.is(choose({ unit: "one.mount" }), "m3");
  assert.is(refusal({ unit: "g.mount" }), "ssh-ambiguous");
  assert.is(refusal({ unit: "idle" }), "unit-not-loaded");
  assert.is(refusal({ unit: "f1ee2" }), "unit-not-found");
});

test("either, but not what is both", () => {
  assert.is(choose({ either: "a" }), "m2");
  assert.is(choose({ either: "f1ee3" }), "m3");
  assert.is(refusal({ either: "m1" }), "ssh-ambiguous");
  assert.is(refusal({ either: "nosuch" }), "machine-not-found");
  assert.is(refusal({}), "usage");
  assert.is(refusal({ machine: "m1", unit: "a" }), "usage");
});

test.run();
