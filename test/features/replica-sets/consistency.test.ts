import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../src/util/shell-script.ts";

function isConsistent(backupStart, recoveryEnd) {
  const script = `${shellScript("features/replica-sets/scripts/postgresql/process.sh")}
    read_control() { control=$CONTROL; }
    wal_end() { bytes_of 0/3000000; }
    is_consistent`;

  const CONTROL = `Minimum recovery ending location:     ${recoveryEnd}\nBackup start location:                ${backupStart}`;
  const env = { PATH: process.env.PATH, PG_DIRECTORY: "/nonexistent", CONTROL };
  const { status, stderr } = spawnSync("bash", ["-c", script], {
    env,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  });
  assert.is(stderr, "");
  return status === 0;
}

test("positions are read with and without the padding of PostgreSQL 19", () => {
  assert.ok(isConsistent("0/0", "0/3000000"));
  assert.ok(isConsistent("0/00000000", "0/03000000"));
  assert.not.ok(isConsistent("0/02000028", "0/03000000"));
  assert.not.ok(isConsistent("0/00000000", "0/03000008"));
});

test.run();
