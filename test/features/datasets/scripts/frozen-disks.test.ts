import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../../src/util/shell-script.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-frozen-`);
test.after(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

const probe = (seconds) =>
  execFileSync("sh", ["-eus", directory, String(seconds), directory, `${directory}/missing`], {
    input: shellScript("features/datasets/scripts/frozen-disks.sh"),
    env: { PATH: `${directory}:${process.env.PATH}` },
    encoding: "utf8",
  });

test("a probe that hangs is reported after the limit, and is not repeated until it has ended", () => {
  const hanging = `#!/bin/sh\ncd ${directory}; echo probe >>calls; while [ -e frozen ]; do sleep 0.1; done\n`;
  writeFileSync(`${directory}/rmdir`, hanging, { mode: 0o755 });
  writeFileSync(`${directory}/frozen`, "");
  assert.equal([probe(0), probe(3600), probe(0)], ["", "", `${directory}\n`]);

  rmSync(`${directory}/frozen`);
  execFileSync("flock", [`${directory}/disk-probe-1`, "true"]);
  assert.is(readFileSync(`${directory}/calls`, "utf8"), "probe\n");
  assert.is(probe(0), "");
});

test.run();
