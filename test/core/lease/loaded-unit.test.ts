import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkLoadedUnit, type LoadedUnit } from "../../../src/core/lease/loaded-unit.ts";

const good: LoadedUnit = {
  fragmentPath: "/run/systemd/system/a.service",
  dropInPaths: [
    "/usr/lib/systemd/system/service.d/10-timeout.conf",
    "/run/systemd/system/a.service.d/zz-flotilla.conf",
  ],
  slice: "flotilla.slice",
  requisite: ["flotilla-lease.target"],
  asserts: ["AssertFileNotEmpty=/run/flotilla/valid", "AssertPathExists=/run/flotilla/placed/a.service"],
  needDaemonReload: false,
  isLoaded: true,
};

const ours = "/run/systemd/system/a.service.d/zz-flotilla.conf";
const faults = (change: Partial<LoadedUnit>) => checkLoadedUnit("a.service", { ...good, ...change });

test("what was pushed is what runs", () => assert.equal(faults({}), []));

test("a file in /etc in its place", () => {
  assert.equal(faults({ fragmentPath: "/etc/systemd/system/a.service" }), [
    {
      at: "/etc/systemd/system/a.service",
      message: "overrides the cluster's unit file /run/systemd/system/a.service",
    },
  ]);
});

test("a drop-in in /etc, or one that sorts after ours", () => {
  const etc = "/etc/systemd/system/a.service.d/10-local.conf";
  assert.equal(faults({ dropInPaths: [etc, ours] }), [
    { at: etc, message: "modifies a.service on this machine only" },
  ]);

  const later = "/usr/lib/systemd/system/a.service.d/zzz.conf";
  assert.equal(faults({ dropInPaths: [ours, later] }), [{ at: later, message: `overrides ${ours}` }]);
  assert.equal(faults({ dropInPaths: [] }), [{ at: ours, message: "is not in effect" }]);
});

test("values that something reset", () => {
  assert.equal(
    faults({
      slice: "system.slice",
      requisite: [],
      asserts: ["AssertPathExists=|/run/flotilla/placed/a.service"],
      needDaemonReload: true,
      isLoaded: false,
    }),
    [
      { at: good.fragmentPath, message: "has changed since systemd loaded it" },
      { at: good.fragmentPath, message: "could not be loaded by systemd" },
      { at: ours, message: "is overridden: Slice= is system.slice instead of flotilla.slice" },
      { at: ours, message: "is overridden: Requisite=flotilla-lease.target is missing" },
      { at: ours, message: "is overridden: AssertFileNotEmpty=/run/flotilla/valid is missing" },
      { at: ours, message: "is overridden: AssertPathExists=/run/flotilla/placed/a.service is missing" },
    ],
  );
});

test("a timer has no slice", () => {
  const shown = {
    ...{ ...good, fragmentPath: "/run/systemd/system/a.timer", slice: "" },
    dropInPaths: ["/run/systemd/system/a.timer.d/zz-flotilla.conf"],
    asserts: ["AssertFileNotEmpty=/run/flotilla/valid", "AssertPathExists=/run/flotilla/placed/a.timer"],
  };
  assert.equal(checkLoadedUnit("a.timer", shown), []);
});

test.run();
