import { test } from "uvu";
import * as assert from "uvu/assert";
import { adviceOn } from "../../../../src/features/volumes/commands/advice.ts";

test("what to do about a volume is found by the code in the reason", () => {
  const reason = "flotilla-attach@db.service: volume-held: volume db is attached to i-1";
  assert.match(adviceOn(reason) ?? "", "flotillactl volume release");
  assert.is(adviceOn("No space left on device"), undefined);
});

test.run();
