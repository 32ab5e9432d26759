import { upgradableFault } from "../../../src/features/datasets/decisions/shared-key.ts";
import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { upgradeBackupUnit, upgradeBtrfsScript } from "../../../src/compat/commands/backup-rendering.ts";
import { readReleases } from "../../../src/compat/released-templates.ts";
import { knownFault } from "../../../src/features/datasets/decisions/known-faults.ts";
import { sharedKeyOf, withManagedKey } from "../../../src/features/datasets/decisions/shared-key.ts";
import { replacementOf } from "../../../src/features/datasets/scripts/released-programs.ts";
import { embeddedProgram } from "../../../src/features/datasets/scripts/supplied-programs.ts";
import { renderArgument } from "../../../src/template/settings.ts";

test("a unit of an earlier release becomes the unit that the same arguments render today", async () => {
  const store = {
    repository: "sftp:nas:r",
    files: ["id"],
    options: ['sftp.command=ssh -i "$BACKUP_FILES/id"'],
  };

  for (const [template, settings, hook] of [
    ["backup", { keep: [], max_age: "", environment_file: "/etc/r.env" }],
    [
      "backup",
      { ...store, before: 'echo "$A" 5%', after: "true", stopped: false, exclude: ["a b"], prune_hours: 2 },
    ],
    ["backup", { group: true, before: "true" }],
    ["backup", { follow: "copy.key", limit_s: 9 }, "postgresql-backup"],
    ["backup", { verify: "true" }, "redis-aof"],
    ["backup", {}, "mariadb-dump"],
    ["restore", { ...store, after: "cat $X" }],
    ["restore", { follow: "copy.key" }, "postgresql-restore"],
  ]) {
    const today = await renderArgument(
      `${template}.service`,
      { name: "db", directory: "/my data", ...settings },
      hook && `hooks/${hook}.toml`,
    );

    const earlier = await today.earlier();

    // Of the units that embed their scripts, as from release 0.2.0 on, only a restore unit for plain files is sound.
    // From 0.6.0 on, the leader replaces the scripts.
    for (const text of earlier) {
      if (replacementOf(embeddedProgram(text))) {
        assert.is(knownFault(text), undefined);
      } else if (!text.includes("StandardInputText=") || !hook) {
        assert.is(
          knownFault(text) === undefined,
          template === "restore" && text.includes("StandardInputText="),
        );
      }
    }

    assert.ok(earlier.some(knownFault));
    assert.is(knownFault(today.text), undefined);
    for (const text of earlier) assert.is(await upgradeBackupUnit(text), today.text);
  }
});

test("a btrfs unit of an earlier release learns to pause its service", async () => {
  const today = await renderArgument("btrfs-backup.service", { directory: "/d", follow: "cluster" });
  const text = (await today.earlier()).find(
    (one) => one.replace(/^#.*\n/gm, "") === today.text.replace(/^(#|Environment=BACKUP_TAG).*\n/gm, ""),
  );
  assert.match(knownFault(text), "unsynced writes");
  assert.is(await upgradeBackupUnit(text), today.text);
  assert.is(knownFault(today.text), undefined);
});

test("an edited unit is left alone", async () => {
  const [text] = await (await renderArgument("backup.service", ["directory=/d"])).earlier();
  assert.is(await upgradeBackupUnit(text.replace("[Service]", "[Service]\nNice=5")), undefined);
});

test("a unit with a key for all machines is named, and becomes the unit that follow=cluster renders", async () => {
  for (const template of ["backup", "restore", "btrfs-backup", "btrfs-restore"]) {
    const render = async (follow) =>
      (await renderArgument(`${template}.service`, { directory: "/d", follow })).text;

    const [shared, managed] = [await render("my.key"), await render("cluster")];
    assert.match(upgradableFault(shared), "root on all machines");
    assert.is(withManagedKey(shared, sharedKeyOf(shared)), managed);
    assert.is(upgradableFault(managed), undefined);
  }
});

test("btrfs-copy.sh of every release is renewed, unless it was edited", async () => {
  const scripts = (await readReleases()).flatMap((release) => release["templates/btrfs-copy.sh"] ?? []);
  assert.ok(scripts.length >= 2);

  for (const script of scripts) {
    assert.match(await upgradeBtrfsScript(script), "BACKUP_RESTRICTED");
    assert.is(await upgradeBtrfsScript(`${script}sync\n`), undefined);
  }
});

test.run();
