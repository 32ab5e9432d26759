import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sessionScript } from "../../../../src/core/lease/session.ts";
import { openCommand } from "../../../../src/core/machine/ssh/channel.ts";
import { runAsRoot, runCommand } from "../../../../src/core/machine/ssh/exec.ts";
import { prepareLogin } from "../../../../src/core/machine/ssh/logins.ts";
import { skipLoginOutput } from "../../../../src/core/machine/ssh/shell.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { missing, testUnless } from "../../../needs.ts";
import { localLogin } from "./local-login.ts";

const home = mkdtempSync(`${tmpdir()}/login-`);

// Otherwise fish generates completions in the background.
for (const path of [".config/fish", ".local/share/fish/generated_completions", "bin"]) {
  mkdirSync(`${home}/${path}`, { recursive: true });
}

test.after(() => rmSync(home, { recursive: true }));

const program = (name, script) =>
  writeFileSync(`${home}/bin/${name}`, `#!/bin/sh\n${script}`, { mode: 0o755 });

function loginWith(startup, options = {}) {
  for (const file of [".bashrc", ".zshenv", ".cshrc", ".config/fish/config.fish"]) {
    writeFileSync(`${home}/${file}`, `${startup}\n`);
  }

  return localLogin({
    shell: "bash",
    env: { HOME: home, PATH: `${home}/bin:${process.env.PATH}` },
    ...options,
  });
}

const noise = `echo Welcome; sh -c 'echo updates >&2'; printf 'no newline'`;

test("sudo gets the name of a script, and the script gets its arguments and input", async () => {
  program("sudo", 'shift; echo "$*" >~/sudo.log; exec "$@"');
  const connection = { ...loginWith(noise), user: "ops" };
  const words = ["", " a\\x2db\\c 'é' \n\n", sessionScript];
  const argv = ["bash", "-c", 'printf "%s|" "$@"; cat; exit 7', "flotilla-test", ...words];
  const { stdout, exitCode } = await runAsRoot(connection, argv, { stdin: "one\ntwo" });
  assert.equal([stdout, exitCode], [`${words.join("|")}|one\ntwo`, 7]);
  assert.match(readFileSync(`${home}/sudo.log`, "utf8"), /^.{1,60} flotilla-test\n$/);

  await runAsRoot(connection, ["id", "-u"]);
  assert.is(readFileSync(`${home}/sudo.log`, "utf8"), "id -u\n");
});

for (const shell of ["bash", "dash", "zsh", "fish", "tcsh"]) {
  testUnless(missing(shell))(
    `${shell}: arguments and streams arrive unchanged after a noisy login`,
    async () => {
      const connection = loginWith(noise, { shell });
      const random = (await fc.sample(fc.string({ unit: "binary" }), { numRuns: 50 })).map((word) =>
        word.replaceAll("\0", ""),
      );
      const words = [
        "",
        "a\\x2db",
        "\\\\",
        "\\'",
        "''",
        "\\c",
        "!!",
        "%s",
        "$HOME",
        "a\n\n",
        "\x012",
        sessionScript,
        ...random,
      ];

      const script = 'printf "%s\\0" "$@"; cat; echo own >&2; exit 7';
      const stdin = Buffer.from("\xff\0<flotilla-output>", "latin1");
      const { bytes, stderr, exitCode } = await runCommand(
        connection,
        ["bash", "-c", script, "-", ...words],
        { stdin },
      );
      assert.ok(
        bytes.equals(Buffer.concat([Buffer.from(`${words.join("\0")}\0`), stdin])),
        bytes.toString().slice(0, 200),
      );
      assert.equal([stderr, exitCode], ["own", 7]);
    },
  );
}

test("the login's output is skipped however it is cut into packets", async () => {
  const bytes = Buffer.from(`${"<flotilla-".repeat(60)}<flotilla-output>own`);
  for (const size of [1, 7, 405, 1_000]) {
    const [stdout, stderr] = [new Readable({ read() {} }), new Readable({ read() {} })];
    const login = skipLoginOutput(stdout, stderr);
    for (let at = 0; at < bytes.length; at += size) stdout.push(bytes.subarray(at, at + size));
    stdout.push(null);
    assert.equal([await text(stdout), login.hasStarted(), login.isNoisy()], ["own", true, true]);
  }
});

test("a login that exits with status 0 is no success, and its output is the reason", async () => {
  const error = await runCommand(loginWith("echo Account closed; exit 0"), ["true"]).catch((error) => error);
  assert.is(error.code, "login-failed");
  assert.match(error.message, /: Account closed$/);
});

test("the trial of a login names what a new leader would lack", async () => {
  program("renice", "");

  // The session looks for an sshd among its ancestors.
  program("sshd", 'bash "$@"; exit');
  const overSshd = (startup, options = {}) => loginWith(startup, { shell: "sshd", ...options });

  const trial = (connection) =>
    prepareLogin(connection)
      .then(
        () => "works",
        (error) => error.message,
      )
      .finally(() => connection.life.end(new Error("done")));

  const hurried = { ...systemClock, now: () => systemClock.now() * 100 };
  assert.is(await trial(overSshd(noise, { maxSessions: 4 })), "works");
  assert.match(await trial(overSshd("", { maxSessions: 3, clock: hurried })), "MaxSessions");
  assert.match(await trial(overSshd("echo Your password has expired. >&2; exit 1")), "password has expired");

  program("sudo", "echo sudo: a password is required >&2; exit 1");
  assert.match(await trial(overSshd("", { user: "ops" })), /ops cannot run bash as root: sudo: a password/);

  program("sudo", 'echo Audited; shift; exec "$@"');
  assert.match(await trial(overSshd("", { user: "ops" })), /unexpected output .*Audited/);
});

test("the watch of a login holds one session, which a leader gets back", async () => {
  program("sudo", 'shift; exec "$@"');
  program("getent", `echo ops:x:1:1::${home}:/bin/sh`);
  program("find", "");
  program("renice", "");
  program("sshd", 'bash "$@"; exit');

  const login = await prepareLogin(loginWith("", { shell: "sshd", user: "ops", maxSessions: 4 }));
  try {
    await runCommand(login, ["true"]);
    assert.is(await Promise.race([login.outdated, setImmediate("watching")]), "watching");

    login.stopWatching();
    await Promise.all([login.outdated, ...[1, 2, 3].map(() => openCommand(login, ["cat"]))]);
  } finally {
    login.life.end(new Error("done"));
  }
});

test.run();
