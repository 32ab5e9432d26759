import fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { editDistance, mostSimilar } from "../../src/util/similar.ts";

test("a slip of the fingers is found, another word is not", () => {
  const known = ["app-redis.service", "app-hellodb@1.service", "app-hellodb@2.service", "mnt-data.mount"];
  assert.is(mostSimilar("app-rdeis.service", known), "app-redis.service");
  assert.is(mostSimilar("app-hellodb@3.service", known), "app-hellodb@1.service");
  assert.is(mostSimilar("mnt-dat.mount", known), "mnt-data.mount");
  assert.is(mostSimilar("web.service", known), undefined);
  assert.is(mostSimilar("x", []), undefined);
});

test("a swap counts once", () => {
  assert.is(editDistance("ab", "ba"), 1);
  assert.is(editDistance("kitten", "sitting"), 3);
});

test("the distance of two words is the same both ways, and none only for the same word", () => {
  const word = fc.string({ maxLength: 8 });
  fc.assert(
    fc.property(word, word, (a, b) => {
      assert.is(editDistance(a, b), editDistance(b, a));
      assert.is(editDistance(a, b) === 0, a === b);
      assert.ok(editDistance(a, b) <= Math.max(a.length, b.length));
    }),
  );
});

test.run();
