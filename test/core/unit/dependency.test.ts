import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";

test("requirements: three options, each name once, no reset, specifiers expanded", () => {
  const { requires, warnings } = parseUnit(
    "app@1.service",
    '[Unit]\nRequires=a.service db@%i.service\nRequires=\nBindsTo=a.service "b\\x20c.mount"\nRequisite=%H.service d\nWants=e.service\n',
  );
  assert.equal(requires, ["a.service", "db@1.service", "b\\x20c.mount"]);
  assert.equal(
    warnings.map(({ at, message }) => `${at} ${message}`),
    [
      "app@1.service:5 Requisite=%H.service is ignored by the cluster: it contains a specifier that only systemd on the machine can expand",
      'app@1.service:5 "d" is not a unit name, so systemd ignores it: write the whole name, such as db.service',
    ],
  );
});

test("a template is named for its instance: that of the unit, or else the unit's prefix", () => {
  const text =
    "[Unit]\nRequires=db@.service db@1.service\nAfter=db@.service\nBefore=a.b@.target x@y@.service\n";

  const named = (name: string) => {
    const { requires, order } = parseUnit(name, text);
    return [...requires, "after", ...order.after, "before", ...order.before].join(" ");
  };

  assert.is(named("app@1.service"), "db@1.service after db@1.service before a.b@1.target x@y@.service");
  assert.is(
    named("my-app.service"),
    "db@my-app.service db@1.service after db@my-app.service before a.b@my-app.target x@y@.service",
  );
  assert.is(
    named("app@.service"),
    "db@.service db@1.service after db@.service before a.b@.target x@y@.service",
  );
});

test("of several units to trigger, those that systemd ignores are named", () => {
  const { warnings } = parseUnit("a.timer", "[Timer]\nUnit=b.service\nUnit=c.service\n");
  assert.equal(warnings, [
    {
      at: "a.timer:3",
      message: "Unit=c.service has no effect: systemd uses only the first value, b.service",
      code: "fault",
    },
  ]);
});

test("what starts what", () => {
  for (const [name, text, triggers] of [
    ["a@1.timer", "[Timer]\nOnCalendar=daily", ["a@1.service"]],
    ["a.timer", "[Timer]\nUnit=b.service\nUnit=c.service", ["b.service"]],
    ["a.path", "[Path]\nUnit=b\nUnit=a.path\nUnit=b.service\nUnit=", ["b.service"]],
    ["a.path", "[Path]\nUnit=", ["a.service"]],
    ["a@1.timer", "[Timer]\nUnit=b@.service", ["b@1.service"]],
    ["a.path", "[Path]\nPathExists=/x", ["a.service"]],
    ["a.socket", "[Socket]\nListenStream=80", ["a.service"]],
    ["a.socket", "[Socket]\nService=web.service", ["web.service"]],
    ["a.socket", "[Socket]\nService=web@.service", ["a.service"]],
    ["a.socket", "[Socket]\nAccept=yes", ["a@.service"]],
    ["mnt-a.automount", "[Automount]\nWhere=/mnt/a", ["mnt-a.mount"]],
    ["a.service", "[Service]\nSockets=x.socket y.socket", ["x.socket", "y.socket"]],
    ["a@1.service", "[Service]\nSockets=x@.socket", ["x@1.socket"]],
    ["a.target", "[Unit]", []],
    ["a@1.target", "[Unit]\nWants=x@.service", ["x@1.service"]],
  ] as const) {
    assert.equal(parseUnit(name, text).triggers, triggers, name);
  }
});

test.run();
