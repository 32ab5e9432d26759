import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../../src/util/shell-script.ts";

const root = mkdtempSync(`${tmpdir()}/flotilla-login-watch-`);
test.after(() => rmSync(root, { recursive: true }));

/** The user's home is ./home. The second wait makes the change in $CHANGE, and the fifth finds the end of the input. */
const prelude = `getent() { echo "ops:x:1:1::$PWD/home:/bin/sh"; }
timeout() { shift; "$@"; }
nft() { echo "$NFT"; }
iptables-save() { printf '%s\\n' "# Generated at $RANDOM" ":INPUT ACCEPT [$RANDOM:0]" "$IPTABLES"; }
ip6tables-save() { :; }
iptables-legacy-save() { :; }
ip6tables-legacy-save() { false; }
export -f nft ip{,6}tables{,-legacy}-save
read() {
  [ "$2" = -t ] || { builtin read "$@"; return; }
  echo wait
  ((++waits != 2)) || { sleep 0.02; eval "$CHANGE"; }
  return $((waits < 5 ? 142 : 1))
}
`;

/** Returns how often the watch has waited before it ended. */
function waitsWith(change: string, before = ""): number {
  const cwd = mkdtempSync(`${root}/machine-`);
  for (const directory of ["home/.ssh", "etc/ssh/sshd_config.d"]) {
    mkdirSync(`${cwd}/${directory}`, { recursive: true });
  }

  for (const file of ["home/.bashrc", "home/log", "home/.ssh/keys", "etc/ssh/sshd_config.d/a.conf"]) {
    writeFileSync(`${cwd}/${file}`, "");
  }

  const script = [prelude, before, shellScript("core/machine/ssh/login-watch.sh")].join("\n");
  const env = { PATH: process.env.PATH, CHANGE: change };
  const { stdout } = spawnSync("bash", ["-c", script, "watch", "ops", "60", "etc"], { cwd, env });
  assert.match(String(stdout), /^(wait\n)*$/);
  return String(stdout).split("\n").length - 1;
}

test("the watch is silent, and lasts as long as its input, while the settings stay", () => {
  assert.is(waitsWith("cat home/.bashrc etc/ssh/sshd_config.d/a.conf; echo more >>home/log"), 5);
});

test("the watch ends at the first look after a change, or after an error", () => {
  for (const change of [
    "echo exit >>home/.bashrc",
    "echo other >home/.ssh/keys",
    "rm home/.ssh/keys",
    "chmod 777 home",
    "echo DenyUsers ops >>etc/ssh/sshd_config.d/a.conf",
    "touch etc/nologin",
    "export NFT='tcp dport 22 reject'",
    "export IPTABLES='-A INPUT -j REJECT'",
    'timeout() { shift; "$@"; return 124; }',
    'find() { command find "$@"; false; }',
  ]) {
    assert.is(waitsWith(change), 2, change);
  }
});

test("the watch holds its session for one wait although it fails at the start", () => {
  for (const before of ["timeout() { return 124; }", "find() { false; }", "getent() { false; }"]) {
    assert.is(waitsWith("", before), 1, before);
  }
});

test.run();
