import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findRelease } from "../../src/bootstrap/release.ts";
import { missing, testUnless } from "../needs.ts";

testUnless(missing("bsdtar"))("bsdtar, the tar of macOS, packs a release with its docs", async () => {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-tar-`);
  writeFileSync(`${directory}/tar`, '#!/bin/sh\nexec bsdtar "$@"\n', { mode: 0o755 });
  process.env["PATH"] = `${directory}:${process.env["PATH"]}`;
  const input = await findRelease()
    .pack()
    .finally(() => rmSync(directory, { recursive: true }));
  const files = execFileSync("tar", ["-tf", "-"], { input, encoding: "utf8" }).split("\n");
  for (const file of ["dist/flotillad.js", "docs/tutorial.md"]) assert.ok(files.includes(file), file);
});

test.run();
