import { test } from "uvu";
import * as assert from "uvu/assert";
import { mostSimilar } from "../../src/util/similar.ts";

test("a slip of the fingers is found, another word is not", () => {
  const known = ["app-redis.service", "app-hellodb@1.service", "app-hellodb@2.service", "mnt-data.mount"];
  assert.is(mostSimilar("app-rdeis.service", known), "app-redis.service");
  assert.is(mostSimilar("app-hellodb@3.service", known), "app-hellodb@1.service");
  assert.is(mostSimilar("mnt-dat.mount", known), "mnt-data.mount");
  assert.is(mostSimilar("web.service", known), undefined);
  assert.is(mostSimilar("x", []), undefined);
});

test("a swap counts once", () => {
  assert.is(mostSimilar("wbe", ["web"]), "web");
  assert.is(mostSimilar("wxy", ["web"]), undefined);
});

test.run();
