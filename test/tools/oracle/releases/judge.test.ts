import { test } from "uvu";
import * as assert from "uvu/assert";
import { hasFailed } from "../report.ts";
import { daemon, job, parseStep, type Step, unit } from "../scenario.ts";
import { changesSince } from "./changes.ts";
import { generateDeployment } from "./graphs.ts";
import { comparePlays } from "./judge.ts";
import type { Observation } from "./recording.ts";

const units = {
  "app.service": daemon("Wants=address migrate"),
  address: daemon("[X-Fleet]", "Global=true"),
  migrate: job(),
  "batch.target": unit("Wants=migrate"),
};

const hostUnits = { own: daemon("Requires=address") };

const seen = (running: string, ...events: string[]): Observation => ({
  isSuccess: true,
  status: 0,
  output: "",
  events,
  running: new Map(running.split(" ").map((unit) => [unit, "1"])),
  desired: { "app.service": "launched", address: "loaded", migrate: "loaded" },
  isRestless: false,
});

const started = seen("m1/address m1/app.service");
const moved = seen("m2/address m2/app.service", "m1/address SIGTERM");
const leftBehind = seen("m1/address m2/address m2/app.service");

/** Judges steps that follow the start of the application. */
function isAccepted(
  steps: Step[],
  reference: Observation[],
  candidate: Observation[],
  commit = "b14e1eca",
): boolean {
  const deployment = { name: "shop", units, hostUnits, loaded: [], steps: ["apply", ...steps] };
  const playOf = (observations: Observation[]) => ({ deployment, observations: [started, ...observations] });

  return !hasFailed(comparePlays(changesSince(commit), playOf(reference), playOf(candidate)));
}

test("another exit status or machine is a difference, and restless units never pass", () => {
  const restless = { ...started, isRestless: true };

  assert.ok(isAccepted(["apply"], [started], [started]));
  assert.not.ok(isAccepted(["apply"], [{ ...started, status: 1 }], [{ ...started, status: 3 }]));
  assert.not.ok(isAccepted(["apply"], [started], [seen("m1/address m2/app.service")]));
  assert.not.ok(isAccepted(["apply"], [restless], [restless]));
});

test("a reason accepts a correction, but not its opposite, and only for its release", () => {
  const repeated = seen("m1/address m1/app.service", "m1/migrate start 1", "m1/migrate success");

  assert.ok(isAccepted(["move app.service m2"], [leftBehind], [moved]));
  assert.not.ok(isAccepted(["move app.service m2"], [moved], [leftBehind]));
  assert.not.ok(isAccepted(["move app.service m2"], [leftBehind], [moved], "1bcc66e"));

  assert.ok(isAccepted(["start app.service"], [repeated], [started]));
  assert.not.ok(isAccepted(["start app.service"], [started], [repeated]));
  assert.not.ok(isAccepted(["restart app.service"], [repeated], [started]));
});

test("a unit that the reference has left behind must start again when its user returns", () => {
  const isReturnAccepted = (returned: Observation): boolean =>
    isAccepted(["move app.service m2", "power-cut m2"], [leftBehind, started], [moved, returned]);

  assert.ok(isReturnAccepted(seen("m1/address m1/app.service", "m1/address start 1")));
  assert.not.ok(isReturnAccepted(seen("m1/app.service")));
});

test("only a service may skip its job at a second start", () => {
  const idle = seen("m1/address m1/app.service m1/batch.target");
  const repeated = { ...idle, events: ["m1/migrate start 1", "m1/migrate success"] };
  const steps = ["start batch.target", "start batch.target"];

  assert.not.ok(isAccepted(steps, [repeated, repeated], [repeated, idle]));
  assert.ok(isAccepted(steps, [repeated, idle], [repeated, repeated], "1eddae50"));
  assert.not.ok(isAccepted(steps, [repeated, repeated], [repeated, idle], "1eddae50"));
});

test("a pulled-in unit stays if, and only if, it has another purpose", () => {
  const steps = ["systemctl start own", "move app.service m2"];
  const shared = seen("m1/address m1/app.service m1/own");
  const kept = seen("m1/address m1/own m2/address m2/app.service");
  const stopped = { ...moved, events: ["m1/own SIGTERM", "m1/address SIGTERM"] };

  assert.not.ok(isAccepted(steps, [shared, kept], [shared, stopped]));
  assert.ok(isAccepted(steps, [shared, stopped], [shared, kept], "1eddae50"));
  assert.not.ok(isAccepted(["move app.service m2"], [moved], [leftBehind], "1eddae50"));
});

test("a reason for a status accepts only its own command and values", () => {
  const isChangeAccepted = (step: Step, from: number, to: number): boolean =>
    isAccepted([step], [{ ...started, status: from }], [{ ...started, status: to }], "1eddae50");

  assert.ok(isChangeAccepted("rollout status --wait new.service", 1, 0));
  assert.not.ok(isChangeAccepted("rollout status --wait new.service", 1, 2));
  assert.not.ok(isChangeAccepted("rollout status --wait app.service", 1, 0));
  assert.not.ok(isChangeAccepted("unload app.service", 1, 0));
});

test("all deployments are upgraded, drained and lose power in the same rounds", () => {
  const sharedRounds = (seed: number): number[] =>
    generateDeployment(seed).steps.map((step) =>
      ["upgrade", "drain", "power-cut"].indexOf(parseStep(step).verb),
    );

  for (let seed = 2; seed <= 100; seed++) {
    assert.equal(sharedRounds(seed), sharedRounds(1));
  }
});

test.run();
