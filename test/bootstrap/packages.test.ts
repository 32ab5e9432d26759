import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { judgeRestic } from "../../src/bootstrap/restic.ts";
import { shellScript, withDurableWrites } from "../../src/util/shell-script.ts";

/** Installs the package `app` with imitations of apt, dpkg and systemctl. `update` is the body of `apt-get update`. */
function install(update: string, lockWaitS = 300, isCut = false) {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-packages-`);
  const programs = {
    "apt-get": `case $* in *update) ${update}; exit ;; *--simulate*) printf 'Inst %s (1)\\n' app app-helper; exit ;; *--fix-broken*) exit ;; esac
[ ! -e journal ] || { echo 'E: dpkg was interrupted'; exit 100; }
[ -e lists ] || { echo 'E: Unable to locate package app'; exit 100; }
env -i ./policy; echo "other $?" >>policies; ./policy; echo "own $?" >>policies
! grep -q app enabled || exit 0
printf '%s.service enabled\\n' app app-helper fail2ban >>enabled
${isCut ? "touch journal; kill -KILL $PPID" : ""}
printf 'Unpacking %s (1) ...\\r\\n' app-helper:amd64 app`,
    "dpkg-query": 'echo "$(basename "$2" .service): $2"',
    systemctl: '[ "$1" != list-unit-files ] || cat enabled',
    sleep: "",
    sync: "",
    dpkg: "rm journal",
  };

  try {
    for (const [name, body] of Object.entries(programs)) {
      writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    }

    writeFileSync(`${directory}/enabled`, "ssh.service enabled\n");

    const script = shellScript("bootstrap/scripts/packages.sh", {
      POLICY_FILE: `${directory}/policy`,
      PENDING_FILE: `${directory}/pending`,
      LOCK_WAIT_S: lockWaitS,
    });

    const env = { TMPDIR: directory, PATH: `${directory}:/usr/bin:/bin` };

    const run = () =>
      spawnSync("sh", ["-c", withDurableWrites(script), "sh", "install", "app"], {
        cwd: directory,
        env,
        encoding: "utf8",
      });

    if (isCut) assert.is(run().signal, "SIGKILL");
    const result = run();
    for (const name of ["policy", "pending"]) assert.not(existsSync(`${directory}/${name}`));
    return { ...result, policies: result.status === 0 && readFileSync(`${directory}/policies`, "utf8") };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const locked = "echo 'E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7'; exit 100";

test("the services of another installer are neither disabled nor kept from starting", () => {
  const { stdout, policies } = install("touch lists");
  assert.is(stdout, "app.service\napp-helper.service\n");
  assert.is(policies, "other 0\nown 101\n");
});

test("the update waits for the lock of the package lists", () => {
  const { status, stderr } = install(`[ -e tried ] || { touch tried; ${locked}; }; touch lists`);
  assert.equal([status, stderr], [0, ""]);
});

test("a lock that stays is named as the cause", () => {
  const { status, stderr } = install(locked, 0);
  assert.is(status, 1);
  assert.match(stderr, /Could not get lock.*\nE: Unable to locate package/);
});

test("an interrupted installation is completed, and the services that it enabled are disabled", () => {
  const { status, stdout } = install("touch lists", 300, true);
  assert.equal([status, stdout], [0, "app.service\napp-helper.service\n"]);
});

test("only a restic before 0.14 draws a warning", () => {
  assert.match(
    judgeRestic("restic 0.12.1 compiled with go1.18.1 on linux/amd64")?.message ?? "",
    "has 0.12.1",
  );

  for (const output of ["", "restic 0.14.0 compiled", "restic 1.2.0 compiled"]) {
    assert.is(judgeRestic(output), undefined);
  }
});

test.run();
