// `just conformance [--update] [--until N] [--keep]`: fleet's transcripts, played on a real cluster of ours.

import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { parseCommandLine } from "../command-line.ts";
import { requireMachines } from "../rig/available.ts";
import { matches, reportsSorted } from "./match.ts";
import { perform } from "./perform.ts";
import { readScenarios, type Scenario, type Step } from "./scenario.ts";
import { openStage, type Stage } from "./stage.ts";

/** How long an output that may take a moment is waited for. */
const SOON_MS = 10_000;
const LOOK_EVERY_MS = 200;

const directory = fileURLToPath(new URL("scenarios", import.meta.url));

const USAGE = `usage: just conformance [--list] [--until NN] [--update] [--keep] [--verbose]
Replays fleet's transcripts on a cluster. Needs root.
  --list      print the known differences from fleet; needs no machines
  --until NN  stop after the scenario whose name begins with NN
  --update    write the actual output into the scenarios; review the difference
  --keep      keep the machines; FLOTILLA_RIG=conformance just rig down removes them
  --verbose   print the duration of each step`;

const { values: options } = parseCommandLine(USAGE, {
  options: {
    update: { type: "boolean", default: false },
    list: { type: "boolean", default: false },
    until: { type: "string" },
    keep: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
  },
});

const say = (line: string) => console.error(`conformance: ${line}`);

const isAsExpected = (step: Step, actual: readonly string[]): boolean =>
  matches(reportsSorted(step.expected), reportsSorted(actual));

async function outcomeOf(stage: Stage, step: Step): Promise<string[]> {
  const limitAt = systemClock.now() + (step.isSoon ? SOON_MS : 0);
  for (;;) {
    const actual = await perform(stage, step.command);
    if (isAsExpected(step, actual) || systemClock.now() > limitAt) return actual;
    await sleep(systemClock, LOOK_EVERY_MS);
  }
}

function tellDifference(scenario: Scenario, step: Step, actual: readonly string[]): void {
  const quoted = (lines: readonly string[]) => lines.map((line) => `    ${line}`);
  const at = `test/tools/conformance/scenarios/${scenario.file}:${step.line}`;
  console.log([`FAIL ${at}  $ ${step.command}`, "  expected"].join("\n"));
  console.log([...quoted(step.expected), "  actual", ...quoted(actual)].join("\n"));
}

/** Puts what came out where the scenario has what it expected. */
function rewrite(scenario: Scenario, outcomes: ReadonlyMap<Step, readonly string[]>): void {
  const lines = readFileSync(`${directory}/${scenario.file}`, "utf8").split("\n");
  for (const step of [...scenario.steps].reverse()) {
    const actual = outcomes.get(step);
    if (actual === undefined || isAsExpected(step, actual)) continue;

    const from = lines.findIndex((line, index) => index >= step.line && !line.startsWith("= "));
    lines.splice(from, step.expected.length, ...actual);
  }

  writeFileSync(`${directory}/${scenario.file}`, lines.join("\n"));
}

async function play(stage: Stage, scenario: Scenario): Promise<{ passed: number; failed: number }> {
  const outcomes = new Map<Step, readonly string[]>();
  let failed = 0;
  const startMs = performance.now();

  for (const step of scenario.steps) {
    const stepMs = performance.now();
    const actual = await outcomeOf(stage, step);
    outcomes.set(step, actual);
    if (options.verbose) say(`${((performance.now() - stepMs) / 1000).toFixed(2)} s  $ ${step.command}`);
    if (isAsExpected(step, actual)) continue;

    failed++;
    tellDifference(scenario, step, actual);
  }

  if (options.update) rewrite(scenario, outcomes);
  const passed = scenario.steps.length - failed;
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);

  console.log(
    `${failed === 0 ? "ok  " : "FAIL"} ${scenario.title}: ${passed} passed, ${failed} failed, ${seconds} s`,
  );
  return { passed, failed };
}

async function playAll(): Promise<number> {
  const all = readScenarios(directory);
  const last = all.findIndex(({ file }) => options.until !== undefined && file.startsWith(options.until));

  const stage = await openStage(say, {
    name: process.env["FLOTILLA_RIG"] ?? "conformance",
    isKept: options.keep,
  });

  const sum = { passed: 0, failed: 0 };
  try {
    for (const scenario of last === -1 ? all : all.slice(0, last + 1)) {
      const { passed, failed } = await play(stage, scenario);
      sum.passed += passed;
      sum.failed += failed;
    }
  } finally {
    stage.close();
  }

  if (options.keep) {
    say(
      `units in ${stage.directory}; ${Object.entries(stage.env)
        .map((pair) => pair.join("="))
        .join(" ")}`,
    );
  }

  console.log(`${sum.passed} passed, ${sum.failed} failed`);
  return sum.failed === 0 ? 0 : 1;
}

if (options.list) {
  for (const { title, steps } of readScenarios(directory)) {
    for (const { command, mark, why } of steps) {
      if (mark !== "same") console.log(`${title}  $ ${command}\n    ${mark}: ${why}`);
    }
  }

  process.exit(0);
}

await requireMachines("conformance");

try {
  process.exit(await playAll());
} catch (error) {
  say(`failed: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(1);
}
