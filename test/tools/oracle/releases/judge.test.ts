import { test } from "uvu";
import * as assert from "uvu/assert";
import { hasFailed } from "../report.ts";
import { daemon, job, parseStep, type Step } from "../scenario.ts";
import { generateDeployment } from "./graphs.ts";
import { comparePlays } from "./judge.ts";
import type { Observation } from "./recording.ts";

const units = {
  "app.service": daemon("Wants=address migrate"),
  address: daemon("[X-Fleet]", "Global=true"),
  migrate: job(),
};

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

const leavesWithUser = {
  row: "What ran only for a unit leaves a machine with it",
  explains: ({ step, candidate }, { unit }) =>
    step.startsWith("move ") && candidate.events.includes(`${unit} SIGTERM`),
};

/** Judges steps that follow the start of the application. */
function isAccepted(
  steps: Step[],
  reference: Observation[],
  candidate: Observation[],
  changes = [],
): boolean {
  const deployment = { name: "shop", units, hostUnits: {}, loaded: [], steps: ["apply", ...steps] };
  const playOf = (observations: Observation[]) => ({ deployment, observations: [started, ...observations] });

  return !hasFailed(comparePlays(changes, playOf(reference), playOf(candidate)));
}

test("another exit status or machine is a difference, and restless units never pass", () => {
  const restless = { ...started, isRestless: true };

  assert.ok(isAccepted(["apply"], [started], [started]));
  assert.not.ok(isAccepted(["apply"], [{ ...started, status: 1 }], [{ ...started, status: 3 }]));
  assert.not.ok(isAccepted(["apply"], [started], [seen("m1/address m2/app.service")]));
  assert.not.ok(isAccepted(["apply"], [restless], [restless]));
});

test("a difference passes only with a reason that explains it", () => {
  assert.ok(isAccepted(["move app.service m2"], [leftBehind], [moved], [leavesWithUser]));
  assert.not.ok(isAccepted(["move app.service m2"], [moved], [leftBehind], [leavesWithUser]));
  assert.not.ok(isAccepted(["move app.service m2"], [leftBehind], [moved]));
});

test("a unit that the reference has left behind must start again when its user returns", () => {
  const isReturnAccepted = (returned: Observation): boolean =>
    isAccepted(
      ["move app.service m2", "power-cut m2"],
      [leftBehind, started],
      [moved, returned],
      [leavesWithUser],
    );

  assert.ok(isReturnAccepted(seen("m1/address m1/app.service", "m1/address start 1")));
  assert.not.ok(isReturnAccepted(seen("m1/app.service")));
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
