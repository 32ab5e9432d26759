import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { EARLYOOM_DROP_IN, earlyoomObstacleScript } from "../../src/features/memory/setup/earlyoom.ts";

const root = mkdtempSync(`${tmpdir()}/flotilla-earlyoom-`);
test.after(() => rmSync(root, { recursive: true }));

function obstacleOf({
  totalMb = 1000,
  availableMb = 500,
  swapMb = 0,
  isContainer = false,
  isActive = false,
}) {
  const sizes = { MemTotal: totalMb, MemAvailable: availableMb, SwapTotal: swapMb, SwapFree: swapMb };
  const files = {
    meminfo: Object.entries(sizes)
      .map(([name, megabytes]) => `${name}: ${megabytes * 1024} kB`)
      .join("\n"),
    "systemd-detect-virt": `#!/bin/sh\n${isContainer}`,
    systemctl: `#!/bin/sh\n${isActive}`,
  };

  for (const [name, text] of Object.entries(files)) {
    writeFileSync(`${root}/${name}`, `${text}\n`, { mode: 0o755 });
  }

  const script = earlyoomObstacleScript()
    .replace(EARLYOOM_DROP_IN, `${root}/drop-in`)
    .replace("/sys/module/zfs", `${root}/zfs`);
  const env = { PATH: `${root}:${process.env["PATH"]}`, FLOTILLA_PROC_ROOT: root };

  return execFileSync("sh", ["-c", script], { env, encoding: "utf8" }).trim();
}

test("earlyoom is not started where it would kill at once", () => {
  assert.match(obstacleOf({ availableMb: 100 }), "would be killed at once");
  assert.is(obstacleOf({ availableMb: 125 }), "");
  assert.is(obstacleOf({ availableMb: 100, swapMb: 500 }), "");
  assert.is(obstacleOf({ availableMb: 200, totalMb: 16_000 }), "");
});

test("it is not started in a container, or in place of the user's own", () => {
  assert.is(obstacleOf({ isContainer: true }), "is a container");
  assert.match(obstacleOf({ isActive: true }), "its own settings");
});

test("a machine on which Flotilla has started it keeps it", () => {
  writeFileSync(`${root}/drop-in`, "");
  assert.is(obstacleOf({ isActive: true, availableMb: 100 }), "");
});

test.run();
