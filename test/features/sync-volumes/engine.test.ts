import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { engineFile } from "../../../src/features/sync-volumes/scripts.ts";

// Single functions of the engine, without DRBD. test/e2e/storage/sync-engine.test.ts runs the whole script.

const root = mkdtempSync(`${tmpdir()}/flotilla-engine-`);
test.after(() => rmSync(root, { recursive: true }));

const engine = engineFile().text;
const functions = engine.slice(0, engine.lastIndexOf("\n}\n") + 3);

const run = (commands) =>
  execFileSync("bash", ["-c", `${functions}run=$PWD; select_volume db; observe\n${commands}`], {
    cwd: root,
    stdio: ["ignore", "pipe", "pipe"],
    encoding: "utf8",
  });

test("the initial synchronization is skipped only between the two blank disks of a new volume", () => {
  const isSkipped = (mode, disk, peerDisk) =>
    run(`
      attempt() { echo "$@"; }
      is_idle() { false; }
      order[mode]=${mode} connection=Connected disk=${disk} peer_disk=${peerDisk}
      converge_primary`).includes("--clear-bitmap");

  assert.not.ok(isSkipped("paired", "Inconsistent", "Inconsistent"));
  assert.not.ok(isSkipped("create", "UpToDate", "Inconsistent"));
  assert.not.ok(isSkipped("create", "Inconsistent", "UpToDate"));
  assert.ok(isSkipped("create", "Inconsistent", "Inconsistent"));
});

test("a request for growth ends with the process that made it", () => {
  const reportWith = (pid) => {
    writeFileSync(`${root}/db.wanted`, `4096 ${pid}\n`);
    return run("order+=([copy]=1 [epoch]=1); directory=copy size=; report");
  };

  assert.match(reportWith(process.pid), /^wanted 4096$/m);
  const endedPid = run("echo $$").trim();
  assert.not.match(reportWith(endedPid), /^wanted/m);
  assert.not.ok(existsSync(`${root}/db.wanted`));
});

test("a time limit holds with a timeout that, like that of uutils, signals only its child and waits for it", () => {
  const output = run(`
    timeout() { setsid timeout --foreground "$@"; }
    problem() { echo "$1"; }
    state=. context=test
    limit=2 attempt wait sh -c '(sleep 20; echo survived >&5) & wait' 5>&1`);
  assert.is(output, "cannot wait: sh timed out\n");
});

test.run();
