import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../../src/util/shell-script.ts";

const scratch = mkdtempSync(`${tmpdir()}/flotilla-warnings-`);
test.after(() => rmSync(scratch, { recursive: true }));

const run = (script: string, commands: string) =>
  spawnSync("bash", ["-ec", `${shellScript(`features/datasets/scripts/${script}`)}\n${commands}`], {
    env: { PATH: "/usr/bin:/bin", SCRATCH: scratch },
    encoding: "utf8",
  });

test("without sqlite3 and python3, only the bytes of a database count as checked", () => {
  mkdirSync(`${scratch}/copy`);
  writeFileSync(`${scratch}/copy/db`, "SQLite format 3\0more");

  const { status, stdout, stderr } = run(
    "sqlite.sh",
    'command() { false; }; python3() { false; }; checked() { echo "$1"; }; check_sqlite',
  );
  assert.equal([status, stdout], [0, "only the bytes of /db, because sqlite3 is missing\n"]);
  assert.match(stderr, "warning: install sqlite3");
});

test("snapshots that restic 0.19 cannot delete do not fail a backup, but other errors do", () => {
  const forget = (error: string) =>
    run(
      "locks.sh",
      `remove_locks() { :; }; restic() { echo '${error}' >&2; return 3; }; with_exclusive_lock forget; echo "$output"`,
    );

  assert.match(forget("failed to remove one or more snapshots").stdout, /^warning: .*DataKeep=all/);
  assert.is(forget("Fatal: wrong password").status, 1);
});

test.run();
