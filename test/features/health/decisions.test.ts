import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  addCheckResult,
  healthOf,
  nextCheckMs,
  unchecked,
} from "../../../src/features/health/decisions/health.ts";
import type { HealthOptions } from "../../../src/features/health/options.ts";
import type { CheckResult } from "../../../src/features/health/scripts.ts";

const options: HealthOptions = {
  check: { kind: "tcp", port: 6379 },
  ...{ intervalMs: 5_000, timeoutMs: 2_000, retries: 3, startPeriodMs: 10_000, onUnhealthy: "restart" },
};

const results: Readonly<Record<string, CheckResult>> = {
  "+": { kind: "good" },
  "-": { kind: "bad", reason: "refused" },
  "?": { kind: "unable", reason: "sshd forbids it" },
};

/** One check a second, the first at `fromMs` after the start: how the unit is after each. */
function course(checks: string, fromMs = 0, isAiling = false): string {
  let checkup = unchecked;
  const healths = [...checks].map((check, second) => {
    checkup = addCheckResult(checkup, results[check] as CheckResult, options, fromMs + second * 1000);
    return healthOf(checkup, options, isAiling);
  });

  return healths.map((health) => ({ starting: "s", healthy: "h", unhealthy: "u" })[health]).join("");
}

test("failures in a row make a unit unhealthy, and one success healthy again", () => {
  assert.is(course("+--+---+"), "hhhhhhuh");
});

test("failures do not count while it starts, until a check has succeeded", () => {
  assert.is(course("-----"), "sssss");
  assert.is(course("-+---"), "shhhu");
  assert.is(course("------------+"), "ssssssssssssh");
  assert.is(course("----", 10_000), "ssuu");
});

test("a check that could not be made says nothing", () => {
  assert.is(course("+-?-?-"), "hhhhhu");
  assert.is(course("????", 20_000), "ssss");
  assert.is(addCheckResult(unchecked, results["?"]!, options, 0).reason, "sshd forbids it");
});

test("a new leader takes over what was agreed on, until a check succeeds", () => {
  assert.is(healthOf(unchecked, options, true), "unhealthy");
  assert.is(course("-+", 0, true), "uh");
});

test("checks are more frequent while it is not healthy", () => {
  const good = addCheckResult(unchecked, results["+"]!, options, 0);
  assert.is(nextCheckMs(options, unchecked), 1_000);
  assert.is(nextCheckMs(options, good), 5_000);
  assert.is(nextCheckMs(options, addCheckResult(good, results["-"]!, options, 0)), 1_000);
  assert.is(nextCheckMs(options, addCheckResult(good, results["?"]!, options, 0)), 1_000, "it is made again");
  assert.is(nextCheckMs({ ...options, intervalMs: 500 }, unchecked), 500);
});

test.run();
