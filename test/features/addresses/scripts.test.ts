import "../../features.ts";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { addressUnitsFor } from "../../../src/features/addresses/scripts.ts";
import { shellScript } from "../../../src/util/shell-script.ts";

const partsOf = (lines: string) =>
  addressUnitsFor(parseUnit("app.service", `[Service]\nExecStart=/bin/app\n[X-Flotilla]\n${lines}\n`));

test("the unit that holds an address takes it back, which the fence waits for", () => {
  const [unit, ...others] = partsOf("Address=192.0.2.50/24 eth1");
  assert.equal(others, []);
  assert.is(unit?.name, "flotilla-address@192.0.2.50.service");

  const drop = "ExecStopPost=/bin/bash %t/flotilla-files/%n/address.sh drop 192.0.2.50 24 eth1";
  assert.ok(unit?.text.split("\n").includes(drop));
  assert.is(unit?.setup?.after, "post");
  assert.equal([unit?.warnings, unit?.outsiders], [[], []]);
});

test("an address on a dead link is unhealthy, and moves", () => {
  const { check, onUnhealthy } = partsOf("Address=2001:db8::50/64")[0].flotilla.health;
  assert.is(
    check.command,
    "/bin/bash /run/flotilla-files/flotilla-address@2001:db8::50.service/address.sh check 2001:db8::50",
  );
  assert.is(onUnhealthy, "move");
});

test("a unit without addresses has no such part", () => assert.equal(partsOf(""), []));

test("bash understands the script", () => {
  const [file] = partsOf("Address=192.0.2.50")[0]?.attachments ?? [];
  assert.is(spawnSync("bash", ["-n"], { input: file?.text, encoding: "utf8" }).stderr, "");
});

function callHook(text) {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-hook-"));
  try {
    writeFileSync(join(directory, "hook.sh"), text, { mode: 0o600 });
    writeFileSync(join(directory, "192.0.2.50.problem"), "");

    const script = `${shellScript("features/addresses/scripts/address.sh", { ADDRESS_DIRECTORY: directory })}\ncall_hook`;
    const argv = ["-c", script, join(directory, "address.sh"), "", "192.0.2.50"];
    const { status, stdout, stderr } = spawnSync("bash", argv, { encoding: "utf8" });

    return {
      status,
      journal: stdout + stderr,
      problem: readFileSync(join(directory, "192.0.2.50.problem"), "utf8"),
    };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("the hook runs with its interpreter, or else with sh", () => {
  const body = 'set -o pipefail; words=("$1"); echo "moved $words"\n';
  for (const text of [`#!/bin/bash\n${body}`, `#! /usr/bin/env bash \n${body}`, 'echo "moved $1"']) {
    assert.equal(callHook(text), { status: 0, journal: "moved 192.0.2.50\n", problem: "" });
  }

  assert.match(callHook("#!/no/python\n").problem, "/no/python, is not installed");
});

test("the output of a failed hook stays in the journal", () => {
  const { status, journal, problem } = callHook("set -x\nfalse hunter2\n");
  assert.equal([status, journal.includes("hunter2"), problem.includes("hunter2")], [1, true, false]);
  assert.match(problem, /^address-hook-failed\n.*exit status 1/);
});

test.run();
