import { test } from "uvu";
import * as assert from "uvu/assert";
import { describeError, FlotillaError } from "../../src/util/error.ts";

test("an error names its place once", () => {
  const at = "x.timer";
  assert.is(describeError(new FlotillaError("c", "it does not start", { at })), "x.timer: it does not start");
  assert.is(
    describeError(new FlotillaError("c", "x.timer does not start", { at })),
    "x.timer does not start",
  );
});

test.run();
