import { execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { snapshotsIn } from "../../../../src/features/datasets/scripts/backup-commands.ts";
import { btrfsScript, programText } from "../../../../src/features/datasets/scripts/program.ts";
import { directoriesScript } from "../../../../src/features/datasets/scripts/storage.ts";
import { missing, testUnless } from "../../../needs.ts";

// A disk that goes back in time, with the real scripts and a stand-in for btrfs.

let root = "";
let home = "";

function run(verb: string, settings = {}, command = ["bash", `${root}/sender.sh`]) {
  const env = {
    ...{ PATH: `${root}:${process.env.PATH}`, SHLVL: "2", ROOT: root },
    BASH_ENV: fileURLToPath(new URL("standin-btrfs.sh", import.meta.url)),
    ...{ BACKUP_DIRECTORY: home, BACKUP_LOCK: `${root}/lock`, BACKUP_RESTRICTED: "yes", BACKUP_CLUSTER: "c" },
    ...{ BACKUP_COPY: "1", BACKUP_KEY: "key", BACKUP_HOST: "root@standby", BACKUP_HOST_KEY: "key" },
    ...{ FLOTILLA_NEWEST: "1", RESTORE_REQUEST: `${root}/request`, RESTORE_PROBLEM: `${root}/problem` },
    ...settings,
  };

  return execFileSync(command[0], [...command.slice(1), verb], { env, stdio: "pipe", encoding: "utf8" });
}

/** Makes `date` wrong by so many seconds, and returns its time in milliseconds. */
function setClock(seconds: number): string {
  const date = `case "$*" in *-d*) exec /bin/date "$@" ;; esac; exec /bin/date -d "${seconds} seconds" "$@"`;
  writeFileSync(`${root}/date`, `#!/bin/sh\n${date}\n`, { mode: 0o755 });
  return String(Date.now() + 1000 * seconds);
}

const YEAR_S = 365 * 86_400;

const write = (text: string) => writeFileSync(`${home}/file`, text);
const read = (directory = home) => readFileSync(`${directory}/file`, "utf8");
const setAside = () =>
  readdirSync(`${root}/disk`).flatMap((name) => (/before-[\dT.]+$/.test(name) ? `${root}/disk/${name}` : []));
const setStandby = (isUp: boolean) => writeFileSync(`${root}/receiver.sh`, isUp ? btrfsScript() : "exit 255");

function reboot(): void {
  const file = `${home}.flotilla-stamp`;
  writeFileSync(file, readFileSync(file, "utf8").replace(/\S+-\S+/, "earlier-boot"));
}

function goBack(): void {
  rmSync(`${root}/disk`, { recursive: true });
  renameSync(`${root}/backup`, `${root}/disk`);
  reboot();
}

/** The provider's backup has "old", the standby "copied", and the disk "latest". */
let savedAt = "";

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/stamps-`);
  home = `${root}/disk/home`;
  mkdirSync(home, { recursive: true });
  writeFileSync(`${home}.flotilla-stay`, "1\n");
  writeFileSync(`${root}/generation`, "1");
  writeFileSync(`${root}/sender.sh`, btrfsScript());
  setStandby(true);

  write("old");
  run("restore");
  execFileSync("cp", ["-a", `${root}/disk`, `${root}/backup`]);
  write("copied");
  savedAt = String(Date.now());
  run("save");
  write("latest");
});

test.after.each(() => rmSync(root, { recursive: true }));

function findOlder(departed: string): string {
  const input = directoriesScript();
  const { status, stdout, stderr } = spawnSync("bash", ["-s", "older", home, savedAt, departed], {
    input,
    encoding: "utf8",
  });
  assert.is(status, 0, stderr);
  return stdout;
}

test("a restored disk gets the standby's data, and its own can be chosen for good", () => {
  goBack();
  assert.is(findOlder("moved"), `found\t1\t${home}\n`);
  assert.throws(() => run("save", { BACKUP_STOPPED: "yes" }), /backup-stale/);

  run("restore");
  assert.equal([read(), ...setAside().map(read)], ["copied", "old"]);
  assert.is(findOlder("returned"), `found\t1\t${setAside()[0]}\n`);

  writeFileSync(`${root}/request`, `set-aside\n\ndirectory\n${setAside()[0]}\n`);
  run("restore");
  reboot();
  run("restore");
  assert.equal([read(), ...setAside().map(read)], ["old", "copied"]);
});

test("a power cut keeps the writes since the last copy, without a standby and with a wrong clock too", () => {
  for (const [isUp, FLOTILLA_SAVED] of [
    [true, "9999999999999"],
    [false, savedAt],
  ] as const) {
    setStandby(isUp);
    reboot();
    assert.is(findOlder("failed"), "");
    run("restore", { FLOTILLA_SAVED });
    assert.is(read(), "latest");
  }
});

test("a disk that lacks a recorded backup waits for its standby, until its stamp is removed", () => {
  goBack();
  setStandby(false);
  assert.throws(() => run("restore", { FLOTILLA_SAVED: savedAt }), /backup-unreachable.*home.flotilla-stamp/);

  rmSync(`${home}.flotilla-stamp`);
  run("restore", { FLOTILLA_SAVED: savedAt });
  assert.is(read(), "old");
});

test("data with which the service has started are not replaced later", () => {
  goBack();
  setStandby(false);
  run("restore");
  write("continued");

  setStandby(true);
  reboot();
  run("restore");
  assert.is(read(), "continued");
});

test("a stamp that cannot be written does not prevent a backup", () => {
  execFileSync("ln", ["-sf", `${root}/target`, `${home}.flotilla-stamp`]);
  run("save");
  assert.not.ok(existsSync(`${root}/target`));
});

test("a backup fails if the nested subvolumes cannot be listed, because it might lack their files", () => {
  writeFileSync(`${root}/unlistable`, "");
  assert.throws(() => run("save"), /cannot list/);
  assert.is(readdirSync(`${root}/standby.copies`).length, 1);
});

test("a snapshot from a clock that was ahead does not stay the latest", () => {
  setClock(3600);
  run("save");
  setClock(0);
  run("save");

  const store = ["sh", "-ec", programText("store"), "backup"];
  const listed = snapshotsIn(run("list", { BACKUP_SCRIPT: `${root}/sender.sh` }, store));
  assert.equal(
    listed.map(({ time }) => Date.parse(time) > Date.now()),
    [false, true, false],
  );
});

test("a boot with a late clock does not lock a healthy disk out", () => {
  setStandby(false);
  for (const seconds of [-600, 0, -YEAR_S, 0]) {
    setClock(seconds);
    reboot();
    run("restore", { FLOTILLA_SAVED: savedAt });
    assert.is(findOlder("failed"), "");
  }

  assert.is(read(), "latest");
});

test("backups that fail after a clock was set back do not lock a healthy disk out", () => {
  const FLOTILLA_SAVED = setClock(3600);
  run("save");
  setClock(0);
  writeFileSync(`${root}/receiver.sh`, btrfsScript().replace("finish() {", "finish() { exit 1;"));
  assert.throws(() => run("save"), /Command failed/);

  setStandby(false);
  reboot();
  run("restore", { FLOTILLA_SAVED });
  assert.is(read(), "latest");
});

test("a restored disk is recognized after its clock was a year ahead", () => {
  setClock(YEAR_S);
  run("save");
  setClock(0);
  run("save");
  rmSync(`${root}/backup`, { recursive: true });
  execFileSync("cp", ["-a", `${root}/disk`, `${root}/backup`]);
  write("newer");
  savedAt = String(Date.now());
  run("save");

  goBack();
  assert.is(findOlder("moved"), `found\t1\t${home}\n`);
  setStandby(false);
  assert.throws(() => run("restore", { FLOTILLA_SAVED: savedAt }), /backup-unreachable/);

  setStandby(true);
  run("restore", { FLOTILLA_SAVED: savedAt });
  assert.is(read(), "newer");
});

testUnless(missing("restic"))("a repository's snapshot wins only if the cluster remembers it", () => {
  const call = (program: string, settings = {}) => {
    const env = {
      ...{ PATH: process.env.PATH, RESTIC_CACHE_DIR: `${root}/cache`, RESTIC_PASSWORD: "test" },
      ...{ RESTIC_REPOSITORY: `${root}/repository`, BACKUP_DIRECTORY: home, BACKUP_LOCK: `${root}/lock` },
      ...{ BACKUP_CLUSTER: "c", BACKUP_TAG: "db", BACKUP_KIND: "files", RESTORE_REQUEST: `${root}/request` },
      ...{ FLOTILLA_NEWEST: "1", ...settings },
    };

    execFileSync("sh", ["-es", program], { env, input: programText(program), stdio: "pipe" });
  };

  call("save", { BACKUP_COPY: "1", BACKUP_STOPPED: "yes" });
  goBack();
  const stamp = readFileSync(`${home}.flotilla-stamp`);
  call("restore");
  assert.is(read(), "old");

  writeFileSync(`${home}.flotilla-stamp`, stamp);
  call("restore", { FLOTILLA_SAVED: savedAt });
  assert.equal([read(), ...setAside().map(read)], ["latest", "old"]);
});

test.run();
