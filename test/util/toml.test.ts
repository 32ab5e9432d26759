import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseToml } from "../../src/util/toml.ts";

test("a character that only looks like another one is named", () => {
  assert.is(parseToml('name = "a\u00a0“b”"\n')["name"], "a\u00a0“b”");
  assert.throws(
    () => parseToml('port = 1\nname =\u00a0"m1"\n'),
    /^U\+00A0 is a Unicode lookalike.*\n\n1: .*\n2: /s,
  );
  assert.throws(() => parseToml("name = “m1”\n"), /^U\+201C is a Unicode lookalike/);
  assert.throws(() => parseToml("name = é\n"), /^Invalid TOML/);
});

test.run();
