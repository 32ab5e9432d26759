// Runs mesh.sh with a stand-in for wg.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../src/util/shell-script.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-mesh-`);
process.once("exit", () => rmSync(directory, { recursive: true, force: true }));

// The bytes received from `live` and `expired` grow with every call.
const wg = `#!/bin/sh
case $3 in
  latest-handshakes) printf '%s\\t%s\\n' live $(date +%s) blocked $(date +%s) expired 0 ;;
  transfer) echo >>$0.calls; n=$(wc -l <$0.calls); printf '%s\\t%s\\t%s\\n' live $n 1 blocked 1 $n expired $n $n ;;
esac
`;

test("a recent handshake is no session if nothing arrives from the peer any more", () => {
  writeFileSync(`${directory}/wg`, wg, { mode: 0o755 });

  const script = shellScript("bootstrap/scripts/mesh.sh", {
    INTERFACE: "flmesh",
    CONFIG_FILE: `${directory}/flmesh.conf`,
    UNIT: "flotilla-mesh.service",
    UNIT_FILE: `${directory}/flotilla-mesh.service`,
    CONFIGURATION: directory,
    PEER_PRIORITY: 1,
    BLOCK_PRIORITY: 2,
  });

  const silent = execFileSync("sh", ["-c", script, "mesh", "await", "0", "live", "blocked", "expired"], {
    env: { PATH: `${directory}:${process.env["PATH"]}` },
    encoding: "utf8",
  });
  assert.is(silent, "blocked\nexpired\n");
});

test.run();
