import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../../src/features/datasets/scripts/program.ts";

test("no script of a restore into another service replaces a function of another", () => {
  const names = programText("into").match(/^\w+(?=\(\))/gm);
  assert.ok(names.includes("receive"));
  assert.equal(
    names.filter((name, index) => names.indexOf(name) !== index),
    [],
  );
});

test.run();
