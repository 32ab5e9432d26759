import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../src/util/shell-script.ts";

/** Installs the package `app` with imitations of apt, dpkg and systemctl. `update` is the body of `apt-get update`. */
function install(update: string, lockWaitS = 300) {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-packages-`);
  const programs = {
    "apt-get": `case $* in *update) ${update}; exit ;; esac
[ -e lists ] || { echo 'E: Unable to locate package app'; exit 100; }
env -i ./policy; echo "other $?" >>policies; ./policy; echo "own $?" >>policies
printf '%s.service enabled\\n' app app-helper fail2ban >>enabled
printf 'Unpacking %s (1) ...\\r\\n' app-helper:amd64 app`,
    "dpkg-query": 'echo "$(basename "$2" .service): $2"',
    systemctl: '[ "$1" != list-unit-files ] || cat enabled',
    sleep: "",
  };
  try {
    for (const [name, body] of Object.entries(programs))
      writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    writeFileSync(`${directory}/enabled`, "ssh.service enabled\n");
    const script = shellScript("bootstrap/scripts/packages.sh", {
      POLICY_FILE: `${directory}/policy`,
      LOCK_WAIT_S: lockWaitS,
    });
    const env = { PATH: `${directory}:/usr/bin:/bin` };
    const result = spawnSync("sh", ["-c", script, "sh", "install", "app"], {
      cwd: directory,
      env,
      encoding: "utf8",
    });
    assert.not(existsSync(`${directory}/policy`));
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

test.run();
