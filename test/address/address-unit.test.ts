import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { addressUnitsFor } from "../../src/address/address-unit.ts";
import { parseUnit } from "../../src/unit/unit.ts";

const partsOf = (lines: string) =>
  addressUnitsFor(parseUnit("app.service", `[Service]\nExecStart=/bin/app\n[X-Flotilla]\n${lines}\n`));

test("the unit that holds an address takes it back, which the fence waits for", () => {
  const [unit, ...others] = partsOf("Address=192.0.2.50/24 eth1");
  assert.equal(others, []);
  assert.is(unit?.name, "flotilla-address@192.0.2.50.service");
  const drop = "ExecStopPost=/bin/bash %t/flotilla-files/%n/address.sh drop 192.0.2.50 24 eth1";
  assert.ok(unit?.text.split("\n").includes(drop));
  assert.is(unit?.setup?.after, "post");
  assert.equal([unit?.warnings, unit?.outsiders], [[], []]);
});

test("an address on a dead link is unhealthy, and moves", () => {
  const { check, onUnhealthy } = partsOf("Address=2001:db8::50/64")[0].flotilla.health;
  assert.is(
    check.command,
    "/bin/bash /run/flotilla-files/flotilla-address@2001:db8::50.service/address.sh check 2001:db8::50",
  );
  assert.is(onUnhealthy, "move");
});

test("a unit without addresses has no such part", () => assert.equal(partsOf(""), []));

test("bash understands the script", () => {
  const [file] = partsOf("Address=192.0.2.50")[0]?.attachments ?? [];
  assert.is(spawnSync("bash", ["-n"], { input: file?.text, encoding: "utf8" }).stderr, "");
});

test.run();
