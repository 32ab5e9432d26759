import { test } from "uvu";
import * as assert from "uvu/assert";
import { overlapsIn } from "./overlap.ts";

const life = (machine: string, ...events: [at: number, event: string][]) =>
  events.map(([at, event]) => `${at}.0 ${machine} b0 1 42 ${at + 5000}.00 ${event}`);

test("one after another is one writer", () => {
  const log = [
    ...life("m1", [10, "start"], [11, "beat"], [12, "beat"]),
    ...life("m2", [12.5, "start"], [13, "beat"]),
  ];
  assert.equal(overlapsIn(log.join("\n")), []);
});

test("two that were there at one instant are two writers, whatever their clocks show", () => {
  const log = [...life("m1", [10, "start"], [15, "beat"]), ...life("m2", [14, "start"], [16, "beat"])];
  assert.is(overlapsIn(log.join("\n")).length, 1);
});

test("one that says nothing is still seen by its lock", () => {
  const log = [...life("m1", [10, "start"]), ...life("m2", [14, "second"], [16, "beat"])];
  assert.is(overlapsIn(log.join("\n")).length, 1);
});

test("a line that is being written is no life", () => {
  assert.equal(overlapsIn(`${life("m1", [10, "start"])}\n11.0 m2 b0 1`), []);
});

test.run();
