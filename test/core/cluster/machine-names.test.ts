import { test } from "uvu";
import * as assert from "uvu/assert";
import { callByAddress, givenName, nameMachines } from "../../../src/core/cluster/machine-names.ts";

const [one, other, third] = ["a", "b", "c"].map((digit) => digit.repeat(32)) as [string, string, string];

const machines = new Map([
  [one, { address: "192.0.2.1", name: "w1" }],
  [other, { address: "192.0.2.2", name: "db" }],
  [third, { address: "192.0.2.3" }],
]);

test("a name that only repeats the address is none", () => {
  assert.is(givenName({ address: "192.0.2.1", name: "192.0.2.1" }), undefined);
  assert.is(givenName({ address: "fd00::1", name: "fd00--1" }), undefined);
  assert.is(givenName({ address: "192.0.2.1" }), undefined);
  assert.is(givenName({ address: "192.0.2.1", name: "w1" }), "w1");
  assert.is(callByAddress({ address: "192.0.2.1", name: "w1" }), "w1 (192.0.2.1)");
  assert.is(callByAddress({ address: "192.0.2.1" }), "192.0.2.1");
});

test("a message has names before ids, which stay whole", () => {
  const told = (text: string) => nameMachines(text, machines);
  assert.is(told(`machine ${one} is up`), `machine w1 (${one}) is up`);
  assert.is(
    told(`x moves from machine ${one} to ${other}`),
    `x moves from machine w1 (${one}) to db (${other})`,
  );
  assert.is(told(`the lease of ${one} is over`), `the lease of w1 (${one}) is over`);
  assert.is(told(`those are on machine ${one} (192.0.2.9)`), `those are on machine w1 (${one}, 192.0.2.9)`);
  assert.is(
    told(`x left machine ${one}: systemd on ${one} said so`),
    `x left machine w1 (${one}): systemd on w1 said so`,
  );
});

test("what is no mention of a machine with a name stays as it is", () => {
  for (const text of [
    `machine ${third} is up`,
    `machine ${"d".repeat(32)} is up`,
    `flotillactl machine adopt ${one}, or machine confirm-dead ${one}`,
    `on ${one}${one}`,
  ]) {
    assert.is(nameMachines(text, machines), text);
  }
});

test.run();
