import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { btrfsScript } from "../../../../src/features/datasets/scripts/program.ts";
import { releasedPrograms } from "../../../released/programs.ts";

const released = releasedPrograms().btrfs;

// test/e2e/storage/pool-scripts.test.ts checks that a real btrfs raises the generation for every change.

const root = mkdtempSync(`${tmpdir()}/unchanged-`);
const replica = `${root}/standby.copies`;
test.after(() => rmSync(root, { recursive: true }));

const env = {
  PATH: process.env.PATH,
  SHLVL: "2",
  ROOT: root,
  BASH_ENV: fileURLToPath(new URL("standin-btrfs.sh", import.meta.url)),
  ...{ BACKUP_DIRECTORY: `${root}/home`, BACKUP_LOCK: `${root}/lock`, BACKUP_RESTRICTED: "yes" },
  ...{ BACKUP_COPY: "1", BACKUP_KEY: "key", BACKUP_HOST: "root@standby", BACKUP_HOST_KEY: "key" },
  ...{ BACKUP_FREQUENT: "yes", BACKUP_WHILE: "db.service" },
};

/** Returns the contents of each snapshot on the standby. */
function replicate(settings = {}) {
  execFileSync("bash", [`${root}/sender.sh`, "save"], { env: { ...env, ...settings }, stdio: "pipe" });
  const names = readdirSync(replica).filter((name) => /^\d/.test(name));
  return names.map((name) => readFileSync(`${replica}/${name}/data/file`, "utf8")).join("");
}

function install(sender, receiver) {
  writeFileSync(`${root}/sender.sh`, sender);
  writeFileSync(`${root}/receiver.sh`, receiver);
}

function write(text, generation) {
  writeFileSync(`${root}/home/file`, text);
  writeFileSync(`${root}/generation`, String(generation));
}

test("a run is skipped only if the standby already has what it would send", () => {
  mkdirSync(`${root}/home`);
  writeFileSync(`${root}/home.flotilla-stay`, "1\n");
  install(btrfsScript(), btrfsScript());
  write("a", 9);
  assert.is(replicate(), "a");
  assert.is(replicate(), "a");

  write("b", 10);
  assert.is(replicate({ BACKUP_RATE: "125000" }), "ab");

  rmSync(replica, { recursive: true });
  assert.is(replicate(), "b", "the standby has lost it");
  assert.is(replicate({ BACKUP_COPY: "2" }), "bb", "earlier assignments do not count");
  assert.is(replicate({ BACKUP_COPY: "2", BACKUP_STOPPED: "yes" }), "bbb", "a final run");
});

test("either machine may still have the script of the latest release", () => {
  install(btrfsScript(), released);
  write("c", 11);
  assert.match(replicate({ BACKUP_PINNED: "abcd" }), /c$/);

  install(released, btrfsScript());
  write("d", 12);
  assert.match(replicate(), /cd$/);
});

test.run();
