import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findRelease } from "../../src/bootstrap/release.ts";

test("a release is packed without any program of this host", async () => {
  const env = { ...process.env };
  process.env["PATH"] = "/nonexistent";

  const listing = execFileSync("tar", ["-tvf", "-"], {
    input: await findRelease().pack(),
    env,
    encoding: "utf8",
  });

  for (const line of [/^-rwx.* bin\/flotillad$/m, / dist\/flotillad.js$/m, / docs\/tutorial.md$/m]) {
    assert.match(listing, line);
  }
});

test.run();
