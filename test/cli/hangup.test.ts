import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";

const directory = mkdtempSync(`${tmpdir()}/flotilla-hangup-`);
test.after(() => rmSync(directory, { recursive: true }));

test("SIGHUP ends the client and its ssh", () => {
  const ssh = "#!/bin/sh\nread -r _; kill -HUP $PPID; for _ in $(seq 100); do sleep 0.1; done; echo survived";
  writeFileSync(`${directory}/ssh`, ssh, { mode: 0o755 });

  const client = `const { startSsh } = await import("./src/cli/connection/system-ssh.ts");
    startSsh([], ["pipe", "inherit", "inherit"], new AbortController().signal).stdin.end();`;

  const { signal, stdout } = spawnSync(process.execPath, ["--input-type=module", "-e", client], {
    env: { ...process.env, PATH: `${directory}:${process.env["PATH"]}` },
    encoding: "utf8",
  });
  assert.equal([signal, stdout], ["SIGHUP", ""]);
});

test.run();
