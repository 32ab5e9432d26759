import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { volumeOfUnit } from "../../../src/features/volumes/options.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const parse = (lines: string, what = "/dev/sdb", fleet = "") =>
  parseUnit("mnt-db.mount", `[Mount]\nWhat=${what}\n[X-Fleet]\n${fleet}\n[X-Flotilla]\n${lines}\n`);

test("what a mount holds follows from what it mounts, unless it is said", () => {
  assert.equal(parse("").volume, {
    access: "exclusive",
    isStated: false,
    resources: ["device /dev/sdb"],
    driver: undefined,
    copies: undefined,
  });
  assert.equal(parse("", "nas:/db").volume, {
    access: "exclusive",
    isStated: false,
    resources: [],
    driver: undefined,
    copies: undefined,
  });
  assert.equal(parse("Access=exclusive", "nas:/db").volume?.resources, ["device nas:/db"]);
  assert.equal(parse("Access=local").volume?.resources, []);
  assert.equal(parse("", "nas:/db", "Global=true").volume?.access, "shared");
  assert.is(parseUnit("a.service", "[Service]\n").volume, undefined);
});

test("shared is global", () => {
  const unit = parse("Access=shared", "nas:/db");
  assert.ok(unit.fleet.isGlobal);
  assert.equal(unit.volume?.resources, []);
});

test("a mistake is an error with its line", () => {
  const fails = (run: () => unknown, message: RegExp, at: string) =>
    assert.throws(
      run,
      (error: unknown) =>
        error instanceof FlotillaError &&
        error.code === "volume-access-invalid" &&
        message.test(error.message) &&
        error.at === at &&
        error.hint !== undefined,
    );

  fails(() => parse("Access=mine"), /invalid value: Access=mine/, "mnt-db.mount:6");
  fails(() => parse("Access=local", "/srv", "Global=yes"), /cannot be used with Global=/, "mnt-db.mount:6");

  fails(
    () => parse("Access=shared", "nas:/x", "MachineID=a"),
    /cannot be used with MachineID=/,
    "mnt-db.mount",
  );

  const service = () => parseUnit("a.service", "[X-Flotilla]\nAccess=shared\n");
  fails(service, /only in mount units, not in a.service/, "a.service:2");
});

test("a driver and its volume", () => {
  const unit = parse("Driver=loop\nVolume=db", "/run/flotilla-volumes/db");
  assert.equal(unit.volume, {
    access: "exclusive",
    isStated: true,
    resources: ["volume db"],
    driver: { name: "loop", volume: "db", limitS: 60 },
    copies: { name: "loop", volume: "db", limitS: 60 },
  });
  assert.equal(unit.requires, ["flotilla-attach@db.service"]);
  assert.is(volumeOfUnit("flotilla-attach@db.service"), "db");
  assert.is(volumeOfUnit("app.service"), undefined);
  assert.is(parse("Driver=loop\nVolume=db\nDriverTimeout=5").volume?.driver?.limitS, 5);
});

test("what a server gives is attached by nobody: its driver only tells of copies", () => {
  const lines = "Driver=gluster\nVolume=db";
  const copies = { name: "gluster", volume: "db", limitS: 60 };
  for (const [more, fleet, access, resources] of [
    ["", "", "exclusive", []],
    ["\nAccess=exclusive", "", "exclusive", ["device m1:/db"]],
    ["\nAccess=shared", "", "shared", []],
    ["", "Global=yes", "shared", []],
  ] as const) {
    const unit = parse(lines + more, "m1:/db", fleet);
    const isStated = more !== "";
    assert.equal(unit.volume, { access, isStated, resources, driver: undefined, copies });
    assert.equal(unit.requires, []);
  }

  assert.throws(() => parse(`${lines}\nAccess=local`, "m1:/db"), /Driver= cannot be used with Access=local/);
});

test("a mistake about a driver", () => {
  for (const [lines, code, message] of [
    ["Driver=loop", "volume-driver-invalid", "Driver= and Volume= must be used together"],
    ["Volume=db", "volume-driver-invalid", "Driver= and Volume= must be used together"],
    ["DriverTimeout=3", "volume-driver-invalid", "Driver= and Volume= must be used together"],
    ["Driver=../x\nVolume=db", "volume-driver-invalid", "Driver=../x is not a valid driver name"],
    ["Driver=loop\nVolume=../db", "volume-driver-invalid", "Volume=../db is not a valid volume ID"],
    ["Driver=loop\nVolume=db\nDriverTimeout=0", "volume-driver-invalid", "invalid value: DriverTimeout=0"],
    [
      "Driver=loop\nVolume=db\nAccess=local",
      "volume-access-invalid",
      "Driver= cannot be used with Access=local",
    ],
  ] as const) {
    assert.throws(
      () => parse(lines),
      (error: unknown) => error instanceof FlotillaError && error.code === code && error.message === message,
    );
  }

  const global = () => parse("Driver=loop\nVolume=db", "/x", "Global=yes");
  assert.throws(global, /Driver= cannot be used with Global=/);
});

test.run();
