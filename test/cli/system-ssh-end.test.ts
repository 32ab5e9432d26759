import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startSsh } from "../../src/cli/connection/system-ssh.ts";

test("an ssh that misses the first signal is still ended", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-ssh-test-"));
  const script = "#!/bin/sh\ntrap 'trap - TERM' TERM; echo ready; for _ in $(seq 100); do sleep 0.1; done\n";
  writeFileSync(`${directory}/ssh`, script, { mode: 0o755 });
  process.env["PATH"] = `${directory}:${process.env["PATH"]}`;

  try {
    const stop = new AbortController();
    const child = startSsh([], ["ignore", "pipe", "ignore"], stop.signal);
    await once(child.stdout, "data");
    stop.abort();
    assert.equal(await once(child, "exit"), [null, "SIGTERM"]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
