import "../../../features.ts";
import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { attachUnitFor } from "../../../../src/features/volumes/scripts/attach-unit.ts";
import { drivers } from "../../../../src/features/volumes/scripts/drivers.ts";

const mount = (lines: string, options = "") =>
  parseUnit("mnt-a\\x2db.mount", `[Mount]\nWhat=x\nOptions=${options}\n[X-Flotilla]\n${lines}\n`);

test("the unit below a mount calls its driver, within its limits", () => {
  const unit = attachUnitFor(mount("Driver=loop\nVolume=db\nDriverTimeout=7"));
  assert.is(unit?.name, "flotilla-attach@db.service");

  const command = "/bin/bash %t/flotilla-files/%n/attach.sh";
  for (const line of [
    `ExecStart=${command} attach loop db mnt-a\\\\x2db.mount`,
    `ExecStop=${command} detach loop db mnt-a\\\\x2db.mount`,
    "TimeoutStartSec=7",
    "DefaultDependencies=no",
  ]) {
    assert.ok(unit?.text.split("\n").includes(line), line);
  }

  assert.not.match(unit?.text ?? "", "After=network.target");
  assert.equal(unit?.warnings, []);
  assert.equal(
    unit?.attachments.map(({ name }) => name),
    ["attach.sh", "driver.sh"],
  );
});

test("a driver of one's own comes from elsewhere; a mount of the network waits for it; without a driver there is no unit", () => {
  const unit = attachUnitFor(mount("Driver=mine\nVolume=db", "_netdev"));
  assert.equal(
    unit?.attachments.map(({ name }) => name),
    ["attach.sh"],
  );
  assert.match(unit?.text ?? "", "After=network.target\n");
  assert.is(attachUnitFor(mount("")), undefined);
});

test("bash understands the scripts", () => {
  const files = attachUnitFor(mount("Driver=loop\nVolume=db"))?.attachments ?? [];
  for (const text of [...files.map((file) => file.text), ...Object.values(drivers)]) {
    assert.is(spawnSync("bash", ["-n"], { input: text, encoding: "utf8" }).stderr, "");
  }
});

test.run();
