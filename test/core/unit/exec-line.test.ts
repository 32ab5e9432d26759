import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseExecLine } from "../../../src/core/unit/exec-line.ts";

test("prefixes stand before or within the quotes of the program", () => {
  for (const line of ['+-"/my app" -v', '"+-/my app" -v', "+'/my app' -v"]) {
    const { program, isOptional } = parseExecLine(line, "decode");
    assert.equal([program, isOptional], ["/my app", line.includes("+-")]);
  }
});

test("an escape is decoded, kept or dropped, and never ends a word", () => {
  const line = String.raw`a\x20b "c\" d"`;
  assert.equal(parseExecLine(line, "decode").words, ["a b", 'c" d']);
  assert.equal(parseExecLine(line, "keep").words, ["a\\x20b", 'c\\" d']);
  assert.equal(parseExecLine(line, "drop").words, ["ax20b", 'c" d']);
});

test("a line with an open quote is invalid, but still has words", () => {
  const { isValid, words } = parseExecLine("-docker run 'a", "drop");
  assert.equal([isValid, words], [false, ["docker", "run", "'a"]]);
});

test.run();
