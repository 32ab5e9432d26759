import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { matchesUnit, similarUnit } from "../../src/cli/units/selection.ts";

test("what was meant is found by the name without its type, of the same type if there is one", () => {
  const known = ["fil.service", "mnt-data.mount", "web.socket", "web.service"];
  assert.is(similarUnit("mnt-data.service", known), "mnt-data.mount");
  assert.is(similarUnit("wbe.service", known), "web.service");
  assert.is(similarUnit("wbe.socket", known), "web.socket");
  assert.is(similarUnit("web.servic.service", known), "web.service");
  assert.is(similarUnit("x.service", known), undefined);
  assert.is(similarUnit("x.service", ["a.service"]), undefined);
});

test("systemd's escapes match themselves, and a backslash still quotes", () => {
  for (const pattern of ["mnt-my\\x2ddata.mount", "mnt-my\\x2d*", "mnt-my\\\\x2d*", "mnt\\-my*"]) {
    assert.ok(matchesUnit(pattern, "mnt-my\\x2ddata.mount"), pattern);
  }

  assert.ok(matchesUnit("e@a\\x2db", "e@a\\x2db.service"));
  assert.not(matchesUnit("e@a\\x2db", "e@ax2db.service"));
});

test.run();
