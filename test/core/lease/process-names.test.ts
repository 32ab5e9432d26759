import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";

// A process chooses its own name, which /proc/PID/stat prints as it is. Root's scripts must not take a part of it for a field.

const functionOf = (script, name) =>
  RegExp(`^${name}\\(\\) .*?^}`, "ms").exec(
    readFileSync(new URL(`../../../src/core/lease/${script}.sh`, import.meta.url), "utf8"),
  )[0];

let root = "";
let child: ReturnType<typeof spawn>;
let ended: Promise<unknown[]>;
const bash = (script) => spawnSync("bash", ["-c", script], { cwd: root, encoding: "utf8" });

test.before.each(async () => {
  root = mkdtempSync(`${tmpdir()}/process-names-`);
  symlinkSync(execFileSync("bash", ["-c", "echo -n $BASH"]), `${root}/a) *\nb`);
  child = spawn(`${root}/a) *\nb`);
  ended = once(child, "exit");
  await once(child, "spawn");
});

test.after.each(async () => {
  child.kill();
  await ended;
  rmSync(root, { recursive: true });
});

test("the guard kills a process whose name has a pattern and a line break", async () => {
  for (const directory of ["setups", "unit"]) mkdirSync(`${root}/${directory}`);
  writeFileSync(`${root}/setups/unit`, "stopped 999999999999\n");
  writeFileSync(`${root}/unit/cgroup.procs`, `${child.pid}\n`);
  assert.is(bash(`${functionOf("guard", "end_unit")}; D=.; end_unit unit`).stderr, "");

  child.kill();
  assert.equal(await ended, [null, "SIGKILL"]);
});

test("the session finds the parent of such a process", () => {
  const { stdout } = bash(`${functionOf("session", "process")}; process ${child.pid} && echo $parent`);
  assert.is(stdout, `${process.pid}\n`);
});

test.run();
