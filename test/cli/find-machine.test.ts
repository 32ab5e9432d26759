import { test } from "uvu";
import * as assert from "uvu/assert";
import { findMachine, machinesCalled } from "../../src/cli/machines/names.ts";
import { machines as known } from "./fake-cluster.ts";

const [first, second, third] = known as [(typeof known)[0], (typeof known)[0], (typeof known)[0]];

const [web, twin, db] = [
  { ...first, name: "web" },
  { ...second, name: "web" },
  { ...third, name: "f1ee" },
];

const ids = (given: string) => machinesCalled([web, twin, db], given).map(({ id }) => id);

test("a machine is found by its id, its address, its name, its member's name and the beginning of its id", () => {
  for (const given of [third.id, third.address, "f1ee", "m3", "f1ee3000...", "f1ee3"]) {
    assert.equal(ids(given), [third.id], given);
  }

  assert.equal(ids("m9"), []);
});

test("a name comes after an id or an address, and before the beginnings of ids", () => {
  assert.equal(ids("f1ee"), [third.id]);
  const misnamed = [{ ...first, name: second.address }, second];
  assert.is(findMachine(misnamed, second.address).id, second.id);

  const renamed = [
    { ...first, name: "m2" },
    { ...second, name: "old" },
  ];
  assert.is(findMachine(renamed, "m2").id, first.id);
});

test("of a name that two have it is said which two", () => {
  assert.throws(
    () => findMachine([web, twin, db], "web"),
    /web matches more than one machine: web \(f1ee1000.*172.21.8.11\), web \(f1ee2000.*172.21.8.12\)/,
  );
});

test.run();
