import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUsage } from "../../../src/features/diagnosis/scripts.ts";
import { shellScript } from "../../../src/util/shell-script.ts";

const root = mkdtempSync(`${tmpdir()}/flotilla-usage-`);
test.after(() => rmSync(root, { recursive: true }));

test("memory is the cgroup's without its inactive cache, or else that of its processes", () => {
  const shown =
    "NRestarts=3\nControlGroup=/a\nId=a\n\nControlGroup=/b\nId=b\n\nNRestarts=0\nControlGroup=\nId=stopped";

  const files = {
    systemctl: `#!/bin/sh\necho '${shown}'`,
    "a/cpu.stat": "usage_usec 7",
    "a/memory.current": "5000",
    "a/memory.stat": "anon 1000\ninactive_file 3000",
    "b/payload/cgroup.procs": process.pid,
  };

  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${root}/${name}`), { recursive: true });
    writeFileSync(`${root}/${name}`, `${text}\n`, { mode: 0o755 });
  }

  const env = { PATH: `${root}:${process.env["PATH"]}`, FLOTILLA_CGROUP_ROOT: root };
  const output = execFileSync("bash", ["--norc", "-c", shellScript("features/diagnosis/scripts/usage.sh")], {
    env,
  });

  const [a, b, stopped] = parseUsage(String(output), ["a", "b", "stopped"]).values();
  assert.equal([a.restarts, a.memoryBytes, a.cpuPercent], [3, 2000, 0]);
  assert.ok(b.memoryBytes > 2 ** 20);
  assert.is(JSON.stringify(stopped), '{"restarts":0}');
});

test("CPU is the share of one core between the samples, and unknown across a restart", () => {
  const after = (usedUs) =>
    parseUsage(`a started Thu 1970-01-01 00:00:10 UTC\na before 50000 70000000\na after ${usedUs} 70300000`, [
      "a",
    ]).get("a");

  assert.equal([after(500_000).cpuPercent, after(500_000).uptimeS], [150, 60]);
  assert.is(after(10).cpuPercent, undefined);
});

test.run();
