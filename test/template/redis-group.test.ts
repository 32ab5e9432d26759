import "../features.ts";
import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import type { Settings } from "../../src/template/template.ts";

const rendered = async (template: string, settings: Settings = {}) => {
  const { name, text } = renderTemplate(await findTemplate(template), settings);
  return { text, unit: parseUnit(name, text) };
};

/** The scripts of all Exec...=, as systemd hands them to the shell. */
const scriptsIn = (text: string): string[] =>
  [...text.matchAll(/^Exec\w+=\+?\/bin\/sh -e?c '([^']*)'/gm)].map(([, script = ""]) =>
    script.replaceAll("\\\n", " ").replaceAll("$$", "$").replaceAll("%i", "1"),
  );

test("the scripts are sh, with and without a restore", async () => {
  for (const [template, settings, count] of [
    ["redis@.service", {}, 2],
    ["redis@.service", { restore: "yes" }, 2],
    ["redis-sentinel.service", {}, 2],
  ] as const) {
    const scripts = scriptsIn((await rendered(template, settings)).text);
    assert.is(scripts.length, count, template);

    for (const script of scripts) {
      const { status, stderr } = spawnSync("sh", ["-n"], { input: script, encoding: "utf8" });
      assert.is(status, 0, stderr);
    }
  }
});

test("the group has names by role, one instance a machine, and no lease", async () => {
  const { unit } = await rendered("redis@.service", { name: "cache" });
  assert.is(unit.name, "cache@.service");
  assert.is(unit.flotilla.exclusive, undefined);
  assert.equal(unit.fleet.conflicts, ["cache@*.service"]);
  assert.equal(
    unit.flotilla.roles.map(({ name }) => name),
    ["master", "replica"],
  );
  assert.equal(unit.flotilla.files, []);

  const restoring = (await rendered("redis@.service", { restore: "yes" })).unit;
  assert.equal(
    restoring.flotilla.files.map(({ name }) => name),
    ["restic.env"],
  );
});

test("sentinels are everywhere, or where the metadata says", async () => {
  assert.ok((await rendered("redis-sentinel.service")).unit.fleet.isGlobal);
  const { text } = await rendered("redis-sentinel.service", { metadata: ["role=db"], sentinels: "5" });
  assert.match(text, "MachineMetadata=role=db");
  assert.match(text, "QUORUM=3");
});

test("a group's backup is tied to no machine, and saves the template", async () => {
  const { unit, text } = await rendered("backup.service", {
    ...{ name: "redis", group: "yes", directory: "/var/lib/redis-backup", repository: "/srv/backups" },
    before: "true",
  });
  assert.is(unit.flotilla.backup?.of, "redis@.service");
  assert.is(unit.flotilla.exclusive, true);
  assert.not.match(text, "MachineOf=");
  assert.not.match(text, "ExecCondition=");
});

test.run();
