import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  btrfsScript,
  programText,
  programWithInput,
} from "../../../src/features/datasets/scripts/program.ts";
import { shellScript, withDurableWrites } from "../../../src/util/shell-script.ts";

// Imports and restores on real file systems, without machines. A copy of a mounted image has what a power cut would leave.

const root = mkdtempSync("/var/tmp/flotilla-durable-");

const env = {
  PATH: `${root}:${process.env.PATH}`,
  ...{ RESTIC_REPOSITORY: `${root}/repository`, RESTIC_PASSWORD: "test", RESTIC_CACHE_DIR: `${root}/cache` },
  ...{ BACKUP_DIRECTORY: `${root}/disk/data`, BACKUP_LOCK: `${root}/lock`, BACKUP_KIND: "files" },
  ...{ BACKUP_TAG: "app", RESTORE_REQUEST: `${root}/request`, RESTORE_PROBLEM: `${root}/problem` },
};

/** Mounts end with the script. */
const shell = (script) =>
  String(execFileSync("unshare", ["-m", "sh", "-ec", script], { cwd: root, env, stdio: "pipe" })).trim();

test.before(() => {
  const files = {
    "restore.sh": programText("restore"),
    "into.sh": programWithInput("into"),
    "btrfs-copy.sh": btrfsScript(),
    "import.sh": withDurableWrites(shellScript("features/containers/scripts/import.sh")),
    systemctl: '#!/bin/sh\n[ "$3" != ActiveState ] || echo inactive',
  };

  for (const [name, text] of Object.entries(files)) writeFileSync(`${root}/${name}`, text, { mode: 0o755 });
  shell(`mkdir -p disk/data 0; echo new | tee disk/data/file >0/file; touch complete
    restic init; restic backup --tag=app $BACKUP_DIRECTORY; rm -r disk/data`);
});

test.after(() => rmSync(root, { recursive: true }));

function afterPowerCut(type, action, reading) {
  shell(`rm -rf *.img request* outside*; truncate -s 300M disk.img; mkfs.${type} -q disk.img; mount -o loop disk.img disk
    mount -t tmpfs none /run
    ${action}
    echo lost >disk/unsynced; cp --sparse=always disk.img cut.img; umount -l disk`);
  return shell(`mount -o loop cut.img disk; test ! -s disk/unsynced; cd disk; ${reading}`).split("\n");
}

const oldData = "mkdir -p disk/data; echo old >disk/data/file; sync -f disk";
const bothVersions = "cat data/file data.before-*/file";

const replacements = {
  "a restore from restic": "echo latest >request; sh -e restore.sh restore",
  "a restore into another service": `{ echo 1 0; tar -c 0 complete; } | sh -e into.sh receive 1 app '' origin files no ''
    sh -e into.sh swap 1 app ''`,
  "an import from Docker": "bash import.sh copy $BACKUP_DIRECTORY whole 1 0/file file",
};

const importFrom = (path) => `cp -a 0 ${path}; echo 1 >${path}.flotilla-stay; export BACKUP_MOUNTS=${path}
  sh -e restore.sh import_paths; sh -e restore.sh mount_paths; umount ${path}`;

for (const type of ["ext4", "xfs", "btrfs"]) {
  for (const [name, action] of Object.entries(replacements)) {
    test(`${type}: ${name} keeps the new and the former data`, () => {
      assert.equal(afterPowerCut(type, `${oldData}; ${action}`, bothVersions), ["new", "old"]);
    });
  }

  for (const path of ["outside", "disk/inside"]) {
    test(`${type}: the import of ${path} keeps the data and their marker`, () => {
      const reading = `cat data${root}/${path}/file; tail -n 1 data.flotilla-stay`;
      assert.equal(afterPowerCut(type, importFrom(`${root}/${path}`), reading), ["new", "1"]);
    });
  }

  // It would be imported again into a directory that the service has emptied.
  test(`${type}: the original of an import does not return`, () => {
    const action = `mkdir disk/app; echo old >disk/app/file; sync -f disk
      export BACKUP_DIRECTORY=/run/dataset BACKUP_MOUNTS=$PWD/disk/app
      sh -e restore.sh import_paths; sh -e restore.sh mount_paths`;
    assert.match(afterPowerCut(type, action, "ls app*/file").join(), /^app.before-\w+\/file$/);
  });
}

test("a restore from a btrfs snapshot keeps the new and the former data", () => {
  const action = `snapshot=disk/data.copies/1_1_1_time_abcd_m; mkdir -p $snapshot; btrfs subvolume create $snapshot/data
    cp 0/file $snapshot/data; ${oldData}; echo abcd >request; BACKUP_COPY=1 bash btrfs-copy.sh restore`;
  assert.equal(afterPowerCut("btrfs", action, bothVersions), ["new", "old"]);
});

test.run();
