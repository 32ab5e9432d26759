import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { primaryUnitsFor } from "../../../src/features/replica-sets/scripts.ts";

const SET = "PrimaryHook=/bin/hook\nData=/srv/db";

const service = (lines, name = "db@1.service") =>
  parseUnit(name, `[Service]\nExecStart=/bin/db\n[X-Flotilla]\n${lines}\n`);

test("an instance belongs to the replica set of its template, and is fenced by the lease by default", () => {
  const { template, fencing } = service(SET).flotilla.primary;
  assert.equal([template, fencing], ["db@.service", "lease"]);
});

test("the address belongs to the primary unit, not to the instance", () => {
  const instance = service(`${SET}\nAddress=192.0.2.50/24`);
  assert.equal(instance.flotilla.addresses, []);
  assert.equal(
    primaryUnitsFor(instance).map(({ name }) => name),
    ["flotilla-primary@db.service", "flotilla-address@192.0.2.50.service"],
  );
});

test("the long backup unit of a replica set is parsed once for all instances", () => {
  const text = `[Service]\nExecStart=/bin/db\n[X-Flotilla]\n${SET}\nDataBackup=/srv/nas/db\n`;
  const files = [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=x\n" }];
  const backupOf = (name) =>
    primaryUnitsFor(parseUnitWith(name, text, files)).find((unit) => unit.name.endsWith("backup@db.service"));

  assert.is(backupOf("db@1.service").flotilla, backupOf("db@2.service").flotilla);
});

test("an invalid replica set is refused with its line", () => {
  for (const [lines, name, line, message] of [
    [SET, "db.service", 4, "PrimaryHook= is not valid in db.service"],
    [SET, "db@4.service", 4, "PrimaryHook= is not valid in db@4.service"],
    ["PrimaryHook=/bin/hook", undefined, 4, "PrimaryHook= requires Data="],
    ["PrimaryFencing=lease", undefined, 4, "has no effect without PrimaryHook="],
    [`${SET}\nPrimaryFencing=none`, undefined, 6, "PrimaryFencing="],
    [`${SET}\nExclusive=no`, undefined, 6, "Exclusive= cannot be used"],
    [`${SET}\nDataStandby=yes`, undefined, 6, "DataStandby= cannot be used"],
  ]) {
    assert.throws(
      () => service(lines, name),
      (error) => error.message.includes(message) && error.at === `${name ?? "db@1.service"}:${line}`,
      message,
    );
  }
});

test.run();
