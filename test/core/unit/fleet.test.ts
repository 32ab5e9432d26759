import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";

function unitWith(lines: string, name = "app@1.service") {
  return parseUnit(name, `[Service]\nExecStart=/bin/true\n[X-Fleet]\n${lines}\n`);
}

function refusal(lines: string): string {
  try {
    unitWith(lines);
  } catch (error) {
    if (error instanceof FlotillaError && error.code === "fleet-options-conflict") {
      return `${error.at} ${error.message}`;
    }
  }

  return "accepted";
}

test("every option, quoted values, specifiers", () => {
  const { fleet, warnings } = unitWith(
    'MachineOf=%p.socket\nMachineMetadata="disk=ssd" "zone=a b"\nMachineMetadata=disk=nvme\nConflicts=app@*.service db?.service\nConflicts=%N.timer',
  );
  assert.equal(fleet, {
    machineId: undefined,
    machineOf: ["app.socket"],
    metadata: [
      { key: "disk", value: "ssd" },
      { key: "zone", value: "a b" },
      { key: "disk", value: "nvme" },
    ],
    conflicts: ["app@*.service", "db?.service", "app@1.timer"],
    replaces: [],
    isGlobal: false,
  });
  assert.equal(warnings, []);
});

test("the old names; only the first machine id counts", () => {
  assert.is(unitWith("X-ConditionMachineBootID=b\nX-ConditionMachineID=c").fleet.machineId, "c");
  assert.is(unitWith("X-ConditionMachineID=c\nMachineID=d\nMachineID=e").fleet.machineId, "d");

  const { fleet } = unitWith(
    "MachineOf=b.service\nX-ConditionMachineOf=a.service\nX-Conflicts=c*\nX-ConditionMachineMetadata=k=v",
  );
  assert.equal(fleet.machineOf, ["a.service", "b.service"]);
  assert.equal(fleet.conflicts, ["c*"]);
  assert.equal(fleet.metadata, [{ key: "k", value: "v" }]);
});

test("what has no effect is said, with its line", () => {
  const { warnings } = unitWith("MachineID=a\nMachineID=b\nMachineMetadata=disk");
  assert.equal(
    warnings.map(({ at, message }) => ({ at, message })),
    [{ at: "app@1.service:6", message: "MachineMetadata=disk is ignored, as in fleet: expected key=value" }]
      .concat([
        {
          at: "app@1.service:5",
          message: "machine b is ignored: as in fleet, only the first MachineID= is used",
        },
      ])
      .reverse(),
  );
  assert.equal(
    unitWith("Conflicts=[a db-*").warnings.map(({ message }) => message),
    ["[a is not a valid glob pattern and matches no unit"],
  );
});

test("Global: fleet's truths, and the last value wins", () => {
  for (const value of ["true", "YES", "1", "on", "t"]) {
    assert.ok(unitWith(`Global=${value}`).fleet.isGlobal, value);
  }

  for (const value of ["y", "false", "", "enabled"]) {
    assert.not(unitWith(`Global=${value}`).fleet.isGlobal, value);
  }

  assert.not(unitWith("Global=true\nGlobal=no").fleet.isGlobal);
});

test("what fleet refuses, in its words", () => {
  for (const [lines, message] of [
    ["MachineID=a\nMachineOf=b.service", "app@1.service:5 MachineID cannot be used with Peers"],
    ["MachineID=a\nConflicts=b", "app@1.service:5 MachineID cannot be used with Conflicts"],
    ["Global=true\nMachineID=f1ee2", "app@1.service:5 MachineID cannot be used with Global"],
    ["MachineID=a\nReplaces=b", "app@1.service:5 MachineID cannot be used with Replaces"],
    ["Global=1\nMachineOf=b.service", "app@1.service:5 Global cannot be used with Peers"],
    ["Global=1\nReplaces=b", "app@1.service:5 Global cannot be used with Replaces"],
    ["Conflicts=a\nReplaces=b", "app@1.service:5 Conflicts cannot be used with Replaces"],
    [
      "MachineOf=b.service\nConflicts=b.*",
      'app@1.service:5 unresolvable requirements: peer "b.service" matches conflict "b.*"',
    ],
    [
      "MachineOf=b.service\nReplaces=*",
      'app@1.service:5 unresolvable requirements: peer "b.service" matches replace "*"',
    ],
    ["Global=1\nMachineMetadata=a=b\nConflicts=c", "accepted"],
  ] as const) {
    assert.is(refusal(lines), message);
  }
});

test("what fleet ignores or can never satisfy is reported", () => {
  const messages = (lines: string) => unitWith(lines).warnings.map(({ at, message }) => `${at} ${message}`);
  assert.equal(messages("Frobnicate=yes"), [
    'app@1.service:4 unrecognized requirement in [X-Fleet] section: "Frobnicate"',
  ]);
  assert.equal(messages("MachineOf="), [
    "app@1.service:4 MachineOf= is not a unit name: the unit can never be placed",
  ]);
  assert.equal(messages("MachineMetadata=a=b=c"), [
    "app@1.service:4 MachineMetadata=a=b=c is ignored, as in fleet: expected key=value",
  ]);

  for (const value of ["maybe", "y"]) {
    assert.equal(messages(`Global=${value}`), [
      `app@1.service:4 Global=${value} is treated as false, as in fleet; use Global=true`,
    ]);
  }

  for (const value of ["true", "Yes", "1", "no", "off", "0", ""])
    assert.equal(messages(`Global=${value}`), []);
  const { warnings } = parseUnit("a.service", "[X-fleet]\nGlobal=true\n");
  assert.match(warnings[0]?.message ?? "", /section names are case-sensitive/);
});

test("a misspelt section is recognized, and the section of another program is not", () => {
  const said = (section: string) =>
    parseUnit("a.service", `[${section}]\nMachineOf=b.service\n`).warnings.map(({ message }) => message);

  for (const section of ["X-Folitlla", "X-Flotila", "Flotilla", "X_Flotilla", "X-Flotilla2"]) {
    assert.equal(said(section), [`[${section}] is ignored: did you mean [X-Flotilla]?`]);
  }

  assert.equal(said("X-Feet"), ["[X-Feet] is ignored: did you mean [X-Fleet]?"]);

  for (const section of ["X-Fleet", "X-Alert", "X-Flatpak", "X-Container"]) {
    assert.equal(said(section), []);
  }
});

test("what was typed as in other files, and means something else here, is said", () => {
  const said = (text: string) => unitWith(text).warnings.map(({ message }) => message);
  assert.equal(said("MachineMetadata=region=west # primary"), [
    '"# primary" is part of the value of MachineMetadata=: a comment must be on its own line',
  ]);
  assert.equal(said("MachineMetadata=region = west"), [
    "MachineMetadata=region = west: the spaces are part of the key or value; use region=west",
  ]);
  assert.equal(said("# primary\nMachineMetadata=region=west#1"), []);

  const [typo] = parseUnit("a.service", "[X-Flotila]\nExclusive=yes\n").warnings;
  assert.match(typo?.message ?? "", /^\[X-Flotila\] is ignored/);
});

test("options of a template that only its instances fill in are no reason to warn", () => {
  const fleet = "[X-Fleet]\nMachineMetadata=shard=%i\nMachineOf=%i.service\n";
  const text = `[Unit]\nBindsTo=%i.service\n[Service]\nEnvironment=HOST=%H\n${fleet}`;
  assert.equal(parseUnit("shard@.service", text).warnings, []);

  const instance = parseUnit("shard@a.service", text);
  assert.equal(instance.warnings, []);
  assert.equal(instance.fleet.metadata, [{ key: "shard", value: "a" }]);
  assert.equal([instance.fleet.machineOf, instance.requires], [["a.service"], ["a.service"]]);
});

test.run();
