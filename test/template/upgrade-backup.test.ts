import { test } from "uvu";
import * as assert from "uvu/assert";
import { knownFault } from "../../src/backup/known-faults.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { upgradeBackupUnit } from "../../src/template/upgrade-backup.ts";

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
    // Release 0.2.0 fixed the faults, and was the first to embed its scripts.
    for (const text of earlier)
      assert.is(knownFault(text) === undefined, text.includes("StandardInputText="));
    const faulty = earlier.filter(knownFault);
    assert.ok(faulty.length > 0);
    assert.is(knownFault(today.text), undefined);
    for (const text of faulty) assert.is(await upgradeBackupUnit(text), today.text);
  }
});

test("an edited unit is left alone", async () => {
  const [text] = await (await renderArgument("backup.service", ["directory=/d"])).earlier();
  assert.is(await upgradeBackupUnit(text.replace("[Service]", "[Service]\nNice=5")), undefined);
});

test.run();
