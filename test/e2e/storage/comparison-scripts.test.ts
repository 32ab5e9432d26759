import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backupCommand } from "../../../src/features/datasets/scripts/backup-commands.ts";
import { btrfsScript, programText } from "../../../src/features/datasets/scripts/program.ts";

// Compares set-aside data with the snapshot that the real restore programs have used, without a cluster.

let root = "";
const data = () => `${root}/disk/db`;

function run([file, ...args], input = "") {
  const env = {
    ...{ PATH: process.env.PATH, COMPARE_LOCK: `${root}/turn`, BACKUP_LOCK: `${root}/lock` },
    ...{ BACKUP_DIRECTORY: data(), BACKUP_KIND: "files" },
    ...{ RESTORE_REQUEST: `${root}/request`, RESTORE_PROBLEM: `${root}/problem` },
    ...{ RESTIC_REPOSITORY: `${root}/repository`, RESTIC_PASSWORD: "x", RESTIC_CACHE_DIR: `${root}/cache` },
  };

  return execFileSync(file, args, { cwd: root, env, input, encoding: "utf8", stdio: "pipe" }).trim();
}

const shell = (script) => run(["bash", "-ec", script]);
const call = (...args) => run(["sh", "-ec", programText("compare"), "compare", ...args]);
const perform = (operation) => run(backupCommand("", operation, 60), operation.manifest);
const restoredSnapshot = () => call("restored_snapshot", data(), `${root}/request.log`);

const methods = {
  btrfs: {
    save: (n) =>
      `path=disk/db.copies/${n}_7_1_2026-01-01T00:00:00Z_0000000${n}_m1; mkdir -p $path; btrfs subvolume snapshot -r disk/db $path/data`,
    restore: "BACKUP_COPY=1 bash btrfs-copy.sh restore",
    manifest: (snapshot) => perform({ do: "btrfs-manifest", directory: data(), snapshot }),
    expire: (id) => `btrfs subvolume delete disk/db.copies/*_${id}_*/data`,
  },
  restic: {
    save: () => "[ -d repository ] || restic init; restic backup --tag=db,stay-7 $BACKUP_DIRECTORY",
    restore: "BACKUP_TAG=db FLOTILLA_NEWEST=7 sh -e restore.sh restore",
    manifest: (snapshot) => call("restic_manifest", snapshot),
    expire: (id) => `restic forget ${id}`,
  },
};

/** Each with the number of paths that it changes. */
const changes = {
  "touch file; cat 'a b'/*": 0,
  "echo NEW >file; touch -r ../old/file file": 1,
  "rm file": 1,
  "mv file other": 2,
  "chmod 600 file; echo more >>file": 1,
  "ln -sfn /other link": 1,
  "mkdir new; : >new/empty": 2,
  "truncate -s 0 'a b'/*": 2,
};

test.before.each(() => {
  root = mkdtempSync("/var/tmp/flotilla-comparison-");
  writeFileSync(`${root}/btrfs-copy.sh`, btrfsScript());
  writeFileSync(`${root}/restore.sh`, programText("restore"));

  shell(`truncate -s 256M image; mkfs.btrfs -q image; mount -o loop,X-mount.mkdir image disk
    btrfs subvolume create disk/db; cd disk/db; echo old >file; ln -s /nowhere link
    mkdir 'a b' empty; echo 1 >$'a b/\\n\\xff'; echo 2 >'a b/-  \\'; chown 12:34 file`);
});

test.after.each(() => {
  shell("umount disk");
  rmSync(root, { recursive: true });
});

for (const [name, method] of Object.entries(methods)) {
  test(`${name}: changed files are counted, and a comparison that cannot be made fails`, () => {
    assert.is(restoredSnapshot(), "");
    shell(`${method.save(1)}; echo new >disk/db/file; ${method.save(2)}; mv disk/db disk/old`);
    shell(`${method.restore}; echo later >disk/db/file; ${method.save(3)}; echo 7 >disk/aside.flotilla-stay`);

    const id = restoredSnapshot();
    const comparison = {
      do: "compare",
      path: `${root}/disk/aside`,
      placementNumber: 7,
      manifest: method.manifest(id),
    };

    for (const [change, count] of Object.entries(changes)) {
      const began = shell(`date +%s; rm -rf disk/aside; cp -a disk/old disk/aside; cd disk/aside; ${change}`);
      const [, files, lastWrite] = perform(comparison).split(" ").map(Number);
      assert.is(files, count, change);
      assert.ok(lastWrite >= Number.parseInt(began, 10) - 1, change);
    }

    const ownBoot = shell("cat /proc/sys/kernel/random/boot_id");
    const extents = [ownBoot, "1".repeat(32), undefined].map(
      (bootId) => perform({ ...comparison, bootId }).split(" ")[3],
    );
    assert.equal(extents, ["complete", "partial", "partial"]);
    assert.throws(
      () => perform({ ...comparison, placementNumber: 6 }),
      ({ stderr }) => /was renamed/.test(stderr),
    );

    for (const manifest of ["", comparison.manifest.slice(0, 40)]) {
      assert.throws(
        () => perform({ ...comparison, manifest }),
        ({ stderr }) => /unexpected end/.test(stderr),
      );
    }

    shell(method.expire(id));
    assert.throws(
      () => method.manifest(id),
      ({ stderr }) => /backup-no-snapshot|no matching ID/.test(stderr),
    );
  });
}

test("a restic snapshot is not unpacked into most of the free space", () => {
  shell(`head -c 6M /dev/zero >disk/db/file; ${methods.restic.save()}`);

  const small =
    "mktemp() { mount -t tmpfs -o size=8M,X-mount.mkdir none small; command mktemp -dp $PWD/small; }";

  const script = `${small}\n${programText("compare")}`;
  assert.throws(
    () => run(["unshare", "--mount", "sh", "-ec", script, "compare", "restic_manifest", "latest"]),
    ({ stderr }) => /backup-no-room/.test(stderr),
  );
});

test.run();
