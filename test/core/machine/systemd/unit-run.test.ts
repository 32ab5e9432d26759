import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Signal } from "../../../../src/core/machine/dbus/bus.ts";
import {
  changedState,
  createCrashFollower,
  createRunFollower,
  unitOfPath,
} from "../../../../src/core/machine/systemd/unit-state.ts";

type Properties = Readonly<Record<string, string | number | bigint>>;

/** A PropertiesChanged signal, as systemd sends one for the type and then one for the unit. */
function signal(type: string, properties: Properties, unit = "save_2eservice"): Signal {
  const changed = Object.entries(properties).map(([name, value]) => [name, { signature: "v", value }]);
  const path = `/org/freedesktop/systemd1/unit/${unit}`;
  const arg0 = `org.freedesktop.systemd1.${type}`;

  return {
    kind: "signal",
    path,
    member: "PropertiesChanged",
    arg0,
    body: () => [arg0, changed, []],
  } as never;
}

/** How a run ends by the two signals that bring the service to rest. */
function ended(service: Properties, unit: Properties = {}, more: readonly Signal[] = []) {
  const follow = createRunFollower();
  const good = {
    Result: "success",
    ExecMainCode: 1,
    ExecMainStatus: 0,
    ExecMainExitTimestampMonotonic: 900n,
  };

  const at = { InactiveExitTimestamp: 5_000_000n, InactiveExitTimestampMonotonic: 500n };
  const rest = { ActiveState: "inactive", SubState: "dead" };
  const both = [signal("Service", { ...good, ...service }), signal("Unit", { ...rest, ...at, ...unit })];

  return [both[0] as Signal, ...more, both[1] as Signal]
    .map((one) => follow(one, changedState(one, unitOfPath(one.path) ?? "", "loaded")))
    .at(-1);
}

test("a run that ends well says when it began", () => {
  assert.equal(ended({}), { startedAtMs: 5_000, startedUptimeMs: 0, isGood: true });
});

test("it has failed when systemd says so, when its last command did, or when it never came to that", () => {
  const failed = { startedAtMs: 5_000, startedUptimeMs: 0, isGood: false };
  assert.equal(ended({ Result: "exit-code" }, { ActiveState: "failed", SubState: "failed" }), failed);
  assert.equal(ended({ ExecMainStatus: 1 }), failed);

  // systemctl stop: its result is still a success
  assert.equal(ended({ ExecMainCode: 2, ExecMainStatus: 15 }), failed);
  assert.equal(ended({ ExecMainExitTimestampMonotonic: 400n }), failed);
});

test("what is under way, or is no service, has not ended", () => {
  assert.is(ended({}, { ActiveState: "activating", SubState: "start" }), undefined);
  const other = signal("Service", { Result: "success" }, "other_2eservice");
  assert.is(ended({}, {}, [other]), undefined);
});

test("a restart reports the failure before it, unless the run has ended well", () => {
  const crashOf = (Result: string, SubState: string) => {
    const follow = createCrashFollower();
    return [
      signal("Service", { Result, ExecMainStatus: 9 }),
      signal("Unit", { ActiveState: "activating", SubState }),
    ]
      .map((one) => follow(one, changedState(one, "save.service", "loaded")))
      .at(-1);
  };

  assert.equal(crashOf("signal", "auto-restart"), { result: "signal", status: 9 });
  assert.is(crashOf("success", "auto-restart"), undefined);
  assert.is(crashOf("signal", "auto-restart-queued"), undefined);
});

test.run();
