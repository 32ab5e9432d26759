import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseToml } from "../../src/util/toml.ts";

test("an error shows its place, but no secret beside it", () => {
  assert.throws(() => parseToml("port = 1\nname = “m1”\n"), /^Invalid TOML.*\n2: +name = “m1”\n +\^/s);
  assert.throws(() => parseToml('token = "hunter2"\nname =\n'), /\n1: +token = \*\*\*\n/);
});

test("an error shows only the beginning of a long line", () => {
  const isShort = ({ message }) => /\n1: +a = "x+\.\.\.\n/.test(message) && message.length < 1_000;
  assert.throws(() => parseToml(`a = "${"x".repeat(100_000)}" b`), isShort);
});

test.run();
