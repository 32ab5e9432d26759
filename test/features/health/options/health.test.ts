import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { parseTimeSpan } from "../../../../src/core/unit/values.ts";
import { parseCheck } from "../../../../src/features/health/options.ts";

const optionsOf = (lines: string, name = "app@6380.service") =>
  parseUnit(name, `[X-Flotilla]\n${lines}\n`).flotilla;

test("spans of time are systemd's", () => {
  for (const [text, ms] of [
    ["5", 5_000],
    ["5s", 5_000],
    ["500ms", 500],
    ["1min 30s", 90_000],
    ["1.5s", 1_500],
    ["2h", 7_200_000],
  ] as const) {
    assert.is(parseTimeSpan(text), ms, text);
  }

  for (const text of ["", "s", "-1", "5 parsecs", "5s,", "s5"]) {
    assert.is(parseTimeSpan(text), undefined, text);
  }
});

test("four kinds of checks", () => {
  assert.equal(parseCheck("tcp:6379"), { kind: "tcp", port: 6379 });
  assert.equal(parseCheck("http:8080"), { kind: "http", port: 8080, path: "/" });
  assert.equal(parseCheck("http:8080/ready?full=1"), { kind: "http", port: 8080, path: "/ready?full=1" });
  assert.equal(parseCheck("redis:6379"), { kind: "redis", port: 6379 });
  assert.equal(parseCheck("exec:test -e /run/x"), { kind: "exec", command: "test -e /run/x" });

  for (const text of [
    "",
    "tcp",
    "tcp:0",
    "tcp:65536",
    "tcp:6379/x",
    "http:80/a b",
    "http:80/a\r\nX: y",
    "udp:53",
  ]) {
    assert.is(parseCheck(text), undefined, text);
  }
});

test("defaults, specifiers and what a template leaves open", () => {
  assert.equal(optionsOf("HealthCheck=redis:%i").health, {
    check: { kind: "redis", port: 6380 },
    ...{
      intervalMs: 5_000,
      timeoutMs: 2_000,
      retries: 3,
      startPeriodMs: 10_000,
      verificationPeriodMs: 30_000,
      onUnhealthy: "none",
    },
  });
  assert.is(optionsOf("HealthCheck=redis:%i\nHealthRetries=2", "app@.service").health, undefined);
  assert.is(optionsOf("").health, undefined);

  const all =
    "HealthCheck=tcp:1\nHealthInterval=1s\nHealthTimeout=100ms\nHealthRetries=1\nHealthStartPeriod=0\nOnUnhealthy=move";
  assert.equal(optionsOf(all).health, {
    check: { kind: "tcp", port: 1 },
    ...{
      intervalMs: 1_000,
      timeoutMs: 100,
      retries: 1,
      startPeriodMs: 0,
      verificationPeriodMs: 0,
      onUnhealthy: "move",
    },
  });
});

test("mistakes are errors", () => {
  for (const [lines, message] of [
    ["HealthCheck=tcp:", /invalid value: HealthCheck=tcp:/],
    ["HealthCheck=tcp:1\nHealthInterval=1ms", /invalid value: HealthInterval=1ms/],
    ["HealthCheck=tcp:1\nHealthRetries=0", /invalid value: HealthRetries=0/],
    ["HealthCheck=tcp:1\nOnUnhealthy=reboot", /invalid value: OnUnhealthy=reboot/],
    ["OnUnhealthy=restart", /without HealthCheck=/],
    ["HealthCheck=tcp:1\n[X-Fleet]\nGlobal=yes", /cannot be used with Global=/],
  ] as const) {
    assert.throws(() => optionsOf(lines, "app.service"), message);
  }
});

test.run();
