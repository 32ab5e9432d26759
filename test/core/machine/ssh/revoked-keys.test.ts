import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropKeysScript, fingerprintOf } from "../../../../src/core/machine/ssh/keys.ts";

const home = mkdtempSync(join(tmpdir(), "drop-keys-"));
test.after(() => rmSync(home, { recursive: true }));

/** A program that the script finds before the machine's own. */
function standIn(name: string, text: string): void {
  writeFileSync(join(home, name), `#!/bin/sh\n${text}\n`);
  chmodSync(join(home, name), 0o755);
}

test("the key leaves authorized_keys, all else stays; what was opened with it ends", async () => {
  const stolen = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPtXt+qV3ilp7XfKzFlPdU3PUZTgJjNVyZ9GCsNLtBOv";
  const own = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM8yhTLBZbzqEqBqGdG7m6cW0nQ2gE8pcnXwmCZ8uX0b me@home";
  mkdirSync(join(home, ".ssh"));
  mkdirSync(join(home, "kept"));

  writeFileSync(join(home, "kept/keys"), `# mine\n${own}\nfrom="192.0.2.1" ${stolen} flotilla c m2\n`, {
    mode: 0o600,
  });

  symlinkSync(join(home, "kept/keys"), join(home, ".ssh/authorized_keys"));

  // A session's process is called sshd.
  symlinkSync("/bin/sleep", join(home, "sshd-session"));
  const session = spawn(join(home, "sshd-session"), ["60"]);
  const ended = once(session, "exit");
  standIn("getent", `echo "ops:x:1:1::${home}:/bin/sh"`);

  const line = `Dec 22 10:00:00 m1 sshd-session[${session.pid}]: Accepted publickey for root from 192.0.2.1 port 1 ssh2: ED25519`;
  standIn(
    "journalctl",
    `echo "${line} ${fingerprintOf(stolen)}"; echo "${line.replace(String(session.pid), "1")} SHA256:other"`,
  );

  const env = { PATH: `${home}:${process.env["PATH"]}` };
  const words = ["drop-keys", "ops", stolen, fingerprintOf(stolen)];
  assert.is(execFileSync("sh", ["-c", dropKeysScript, ...words], { env, encoding: "utf8" }), "2\n");
  assert.equal(await ended, [null, "SIGKILL"]);
  assert.is(readFileSync(join(home, "kept/keys"), "utf8"), `# mine\n${own}\n`);
  assert.is(execFileSync("sh", ["-c", dropKeysScript, ...words], { env, encoding: "utf8" }).trim(), "0");
});

test("the key also leaves authorized_keys.d, from which it would come back", () => {
  const file = join(home, ".ssh/authorized_keys.d/flotilla");
  mkdirSync(join(home, ".ssh/authorized_keys.d"));
  writeFileSync(file, "ssh-ed25519 ONE flotilla c m1\nssh-ed25519 TWO flotilla c m2\n");

  const env = { PATH: `${home}:${process.env["PATH"]}` };
  execFileSync("sh", ["-c", dropKeysScript, "drop-keys", "ops", "ssh-ed25519 TWO", "SHA256:two"], { env });
  assert.is(readFileSync(file, "utf8"), "ssh-ed25519 ONE flotilla c m1\n");
});

test.run();
