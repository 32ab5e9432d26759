import { test } from "uvu";
import * as assert from "uvu/assert";
import { parsers } from "./parsers.ts";
import { fuzz } from "./run.ts";

// `npx just fuzz` does the same with as many inputs as you like.

const INPUTS = 1_000;

for (const parser of parsers) {
  test(`${parser.name}: what is nearly right is taken or refused in words, and soon`, () => {
    for (const sample of parser.samples) parser.read(sample);
    assert.ok(fuzz(parser, 1, INPUTS).taken > 0);
  });
}

test.run();
