import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { faultsIn } from "../../src/util/faults.ts";

test("what a schema found wrong is a line with its place", () => {
  const schema = z.strictObject({ machine: z.array(z.object({ port: z.int("is no port") })) });
  const { error } = schema.safeParse({ machine: [{ port: 1 }, { port: "x" }], more: 1 });
  assert.equal(error && faultsIn(error), ["machine[1].port: is no port", 'unknown key "more"']);
});

test("another type is said in words, not in the schema's", () => {
  const { error } = z.object({ port: z.number() }).safeParse({ port: "22" });
  assert.equal(error && faultsIn(error), ["port: expected type number, but found string"]);
});

test.run();
