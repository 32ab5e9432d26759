import "../../../features.ts";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { volumeDirectory } from "../../../../src/features/volumes/options.ts";
import { attachScript } from "../../../../src/features/volumes/scripts/attach-unit.ts";
import {
  askScript,
  driverMissing,
  tookTooLong,
  tooLate,
} from "../../../../src/features/volumes/scripts/drivers.ts";

// The scripts that call a driver, on this host but in a directory of their own: what a driver may get wrong.

const test = suite<{ directory: string }>("drivers");

test.before.each((context) => {
  context.directory = mkdtempSync(join(tmpdir(), "driver-"));
  mkdirSync(join(context.directory, "run"));
});

test.after.each(({ directory }) => rmSync(directory, { recursive: true }));

const me = existsSync("/etc/machine-id") ? readFileSync("/etc/machine-id", "utf8").trim() : "";
const boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
const uptimeCs = () => Math.round(Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 100);

const moved = (script: string, directory: string) =>
  script
    .replaceAll(volumeDirectory, join(directory, "run"))
    .replaceAll("/etc/flotilla/drivers", directory)
    .replaceAll("/etc/machine-id", join(directory, "machine-id"));

function prepare(directory: string, driver?: string): void {
  writeFileSync(join(directory, "machine-id"), `${me || "this-machine"}\n`);
  if (driver !== undefined) writeFileSync(join(directory, "mine"), driver);
}

/** Runs the attach unit's script; gives what it left behind, as `code: message`, or nothing. */
function attach(directory: string, driver: string | undefined, verb = "attach", released = ""): string {
  prepare(directory, driver);
  const args = ["-c", moved(attachScript, directory), "attach.sh", verb, "mine", "db", "mnt-db.mount"];
  const { status } = spawnSync("bash", args, { env: { ...process.env, FLOTILLA_RELEASED: released } });
  const file = join(directory, "run", ".db.problem");
  const [code, message] = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  assert.is(status === 0, code === undefined);
  return code === undefined ? "" : `${code}: ${message}`;
}

/** Runs the script that the leader has run over SSH. */
function ask(directory: string, driver: string | undefined, verb: string, ...more: string[]) {
  prepare(directory, driver);

  const args = [
    "-c",
    moved(askScript, directory),
    "ask",
    verb,
    "mine",
    "db",
    "mnt-db.mount",
    "1",
    "",
    ...more,
  ];

  const { status, stdout } = spawnSync("bash", args, { encoding: "utf8" });
  return { status, stdout };
}

const script = (...lines: string[]) => `#!/bin/bash\n${lines.join("\n")}\n`;

test("what a driver does wrong has a code, and says what it was", ({ directory }) => {
  for (const [driver, said] of [
    [undefined, /^driver-missing: driver mine is not installed on this machine: install it as /],
    [
      script("echo a b"),
      /^driver-failed: driver mine returned an invalid owner for volume db: expected a single word, got: a b$/,
    ],
    [script("exit 0"), /^driver-failed: driver mine attached volume db but did not return a block device: $/],
    [script("[ $1 = owner ] || echo /dev/nosuch"), /did not return a block device: \/dev\/nosuch$/],
    [
      script("exec yes"),
      /^driver-failed: driver mine could not determine the owner of volume db \(exit status 141\)/,
    ],
    [script("if"), /^driver-failed: driver mine has a syntax error: .*syntax error/],
    ["#!/usr/bin/nosuch\n", /^driver-failed: .* \(exit status 127\): .*nosuch: No such file or directory$/],
    [script("echo 'it is away' >&2; exit 1"), /\(exit status 1\): it is away$/],
    [
      script("echo 'no db here' >&2; exit 2"),
      /^volume-missing: driver mine cannot find volume db: no db here$/,
    ],
    [
      script("[ $1 = owner ] || exit 3"),
      /^volume-held: driver mine cannot attach volume db, which is in use/,
    ],
    [script("echo i-9"), /^volume-held: volume db is attached to i-9, and there is no proof/],
  ] as const) {
    assert.match(attach(directory, driver), said);
  }
});

test("it is detached only from those whose release is proven", ({ directory }) => {
  const log = join(directory, "log");
  const driver = script(`echo "$@" >>${log}`, "[ $1 != owner ] || echo m9");
  assert.match(attach(directory, driver, "attach", "m8"), "volume-held");
  assert.is(readFileSync(log, "utf8"), "owner db\n");

  attach(directory, driver, "attach", "m8 m9");
  assert.is(readFileSync(log, "utf8"), "owner db\nowner db\ndetach db m9\nattach db\n");
});

test("what the leader asks for ends in time, and is not begun when it comes too late", ({ directory }) => {
  const log = join(directory, "log");
  const driver = script(`echo "$@" >>${log}`, "[ $1 != owner ] || echo m9");
  assert.equal(ask(directory, driver, "owner"), { status: 0, stdout: "m9\n" });
  assert.is(ask(directory, driver, "detach", "m9", boot, `${uptimeCs() + 6_000}`).status, 0);
  assert.is(readFileSync(log, "utf8"), "owner db\ndetach db m9\n");
  assert.is(ask(directory, driver, "detach", "m9", boot, `${uptimeCs() - 1}`).status, tooLate);
  assert.is(ask(directory, driver, "detach", "m9", "another-boot", `${uptimeCs() + 6_000}`).status, tooLate);
  assert.is(readFileSync(log, "utf8"), "owner db\ndetach db m9\n");

  const hangs = script("exec sleep 60");
  assert.is(ask(directory, hangs, "detach", "m9", boot, `${uptimeCs() + 6_000}`).status, tookTooLong);

  // Less than its limit is left.
  const begunCs = uptimeCs();
  assert.is(ask(directory, hangs, "detach", "m9", boot, `${begunCs + 60}`).status, tookTooLong);

  rmSync(join(directory, "mine"));
  assert.is(ask(directory, undefined, "owner").status, driverMissing);
});

test("a driver may be a program of its own", ({ directory }) => {
  // Of this one nobody knows what it says to the verb; but it is run, and not read as a script.
  prepare(directory, undefined);
  spawnSync("cp", ["/bin/true", join(directory, "mine")]);

  const said = attach(directory, undefined);
  if (!said.includes("did not return a block device")) throw new Error(said);
});

test.run();
