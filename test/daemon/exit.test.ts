import { test } from "uvu";
import * as assert from "uvu/assert";
import { exitStatusOf } from "../../src/daemon/exit.ts";
import { FlotillaError } from "../../src/util/error.ts";

test("a process whose next start would end in the same way is not started again", () => {
  const statusAfter = (code: string) => exitStatusOf(new FlotillaError(code, ""));
  assert.equal(
    ["format-unknown", "member-removed", "log-stale", "disk-failed"].map(statusAfter),
    [78, 78, 78, 1],
  );
});

test.run();
