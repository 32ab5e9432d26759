import { test } from "uvu";
import * as assert from "uvu/assert";
import { inParts } from "../../../src/api/contract/parts.ts";

test("a list is split by number and by length, in order, and none of it is lost", () => {
  const numbers = Array.from({ length: 2_500 }, (_, n) => n);
  const parts = inParts(numbers, () => 1);
  assert.equal(
    parts.map(({ length }) => length),
    [1_000, 1_000, 500],
  );
  assert.equal(parts.flat(), numbers);

  const long = 6 * 2 ** 20;
  assert.equal(
    inParts([1, 2, 3, 4, 5], () => long).map(({ length }) => length),
    [2, 2, 1],
  );
  assert.equal(
    inParts([], () => 1),
    [],
  );
});

test.run();
