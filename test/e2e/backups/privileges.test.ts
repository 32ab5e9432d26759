import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../src/backup/program.ts";
import { missing, skipFileIf } from "../../needs.ts";

// The scripts run as root, on files that a service's user has prepared. Stand-in programs report how they were run.

skipFileIf(process.getuid?.() === 0 ? missing("pg_config") : "not running as root");

let root = "";
test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/privileges-`);
  chmodSync(root, 0o755);
});
test.after.each(() => rmSync(root, { recursive: true }));

for (const shell of ["sh", "bash"])
  test(`${shell}: a confined program has no privilege, variable or descriptor of its caller`, () => {
    const confined = (...args) =>
      spawnSync(shell, ["-ec", `exec 8>a 9>b; ${programText("request")}`, "sh", "confined", ...args], {
        cwd: root,
        env: { PATH: process.env["PATH"], RESTIC_PASSWORD: "of-the-test" },
        encoding: "utf8",
      });
    assert.is(confined("4242:4243", "id").stdout, "uid=4242 gid=4243 groups=4243\n");
    assert.is(confined("postgres", "id").stdout, spawnSync("id", ["postgres"]).stdout.toString());
    assert.match(confined("postgres", "env").stdout, /^PATH=.*\nLC_ALL=C\n$/);
    assert.match(confined("postgres", "cat", "/proc/self/status").stdout, /CapEff:\s0+\n.*NoNewPrivs:\s1/s);
    assert.is(confined("postgres", "sh", "-c", "cd /proc/$$/fd; ls 1 8 9").stdout, "1\n");
    assert.is(confined("postgres", "sh", "-c", "exit 7").status, 7);
    const unknown = confined("no-such-user", "echo", "ran");
    assert.equal([unknown.status, unknown.stdout], [1, ""]);
  });

test.run();
