import { test } from "uvu";
import * as assert from "uvu/assert";
import { hasFailed } from "../report.ts";
import { daemon, job, parseStep, type Step } from "../scenario.ts";
import { changesSince } from "./changes.ts";
import { generateDeployment } from "./graphs.ts";
import { comparePlays } from "./judge.ts";
import type { Observation } from "./recording.ts";

const units = {
  app: daemon("Wants=address migrate"),
  address: daemon("[X-Fleet]", "Global=true"),
  migrate: job(),
};

const seen = (running: string, ...events: string[]): Observation => ({
  isSuccess: true,
  status: 0,
  output: "",
  events,
  running: new Map(running.split(" ").map((unit) => [unit, "1"])),
  desired: { app: "launched", address: "loaded", migrate: "loaded" },
  isRestless: false,
});

const started = seen("m1/address m1/app");
const moved = seen("m2/address m2/app", "m1/address SIGTERM");
const leftBehind = seen("m1/address m2/address m2/app");

/** Judges steps that follow the start of the application. */
function isAccepted(
  steps: Step[],
  reference: Observation[],
  candidate: Observation[],
  commit = "b14e1eca",
): boolean {
  const deployment = { name: "shop", units, loaded: [], steps: ["apply", ...steps] };
  const playOf = (observations: Observation[]) => ({ deployment, observations: [started, ...observations] });

  return !hasFailed(comparePlays(changesSince(commit), playOf(reference), playOf(candidate)));
}

test("another exit status or machine is a difference, and restless units never pass", () => {
  const restless = { ...started, isRestless: true };

  assert.ok(isAccepted(["apply"], [started], [started]));
  assert.not.ok(isAccepted(["apply"], [{ ...started, status: 1 }], [{ ...started, status: 3 }]));
  assert.not.ok(isAccepted(["apply"], [started], [seen("m1/address m2/app")]));
  assert.not.ok(isAccepted(["apply"], [restless], [restless]));
});

test("a reason accepts a correction, but not its opposite, and only for its release", () => {
  const repeated = seen("m1/address m1/app", "m1/migrate start 1", "m1/migrate success");

  assert.ok(isAccepted(["move app m2"], [leftBehind], [moved]));
  assert.not.ok(isAccepted(["move app m2"], [moved], [leftBehind]));
  assert.not.ok(isAccepted(["move app m2"], [leftBehind], [moved], "1bcc66e"));

  assert.ok(isAccepted(["start app"], [repeated], [started]));
  assert.not.ok(isAccepted(["start app"], [started], [repeated]));
  assert.not.ok(isAccepted(["restart app"], [repeated], [started]));
});

test("a unit that the reference has left behind must start again when its user returns", () => {
  const isReturnAccepted = (returned: Observation): boolean =>
    isAccepted(["move app m2", "power-cut m2"], [leftBehind, started], [moved, returned]);

  assert.ok(isReturnAccepted(seen("m1/address m1/app", "m1/address start 1")));
  assert.not.ok(isReturnAccepted(seen("m1/app")));
});

test("all deployments move, drain and lose power in the same rounds", () => {
  const sharedRounds = (seed: number): number[] =>
    generateDeployment(seed).steps.map((step) =>
      ["move", "drain", "power-cut"].indexOf(parseStep(step).verb),
    );

  for (let seed = 2; seed <= 100; seed++) {
    assert.equal(sharedRounds(seed), sharedRounds(1));
  }
});

test.run();
