import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { similarUnit } from "../../src/cli/units/selection.ts";

test("what was meant is found by the name without its type, of the same type if there is one", () => {
  const known = ["fil.service", "mnt-data.mount", "web.socket", "web.service"];
  assert.is(similarUnit("mnt-data.service", known), "mnt-data.mount");
  assert.is(similarUnit("wbe.service", known), "web.service");
  assert.is(similarUnit("wbe.socket", known), "web.socket");
  assert.is(similarUnit("web.servic.service", known), "web.service");
  assert.is(similarUnit("x.service", known), undefined);
  assert.is(similarUnit("x.service", ["a.service"]), undefined);
});

test.run();
