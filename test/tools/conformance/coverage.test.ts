import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { asWritten, type Recorded, readFleet } from "./fleet.ts";
import { matches, placeless } from "./match.ts";
import { readScenarios, type Step } from "./scenario.ts";

// What the scenarios claim about fleet, checked against its transcripts without any machine.

const scenarios = readScenarios(fileURLToPath(new URL("scenarios", import.meta.url)));
const fleet = readFleet();

/** Each step with the command of the transcript that it stands for: the same command may occur several times. */
function paired(): Map<Recorded, { at: string; step: Step }> {
  const pairs = new Map<Recorded, { at: string; step: Step }>();
  for (const { file, section, steps } of scenarios) {
    const rest = fleet.filter((recorded) => recorded.section === section);
    for (const step of steps) {
      const index = rest.findIndex(({ command }) => command === asWritten(step.insteadOf ?? step.command));
      const [recorded] = index === -1 ? [] : rest.splice(index, 1);
      if (recorded !== undefined) pairs.set(recorded, { at: `${file}:${step.line}`, step });
    }
  }

  return pairs;
}

/** What no scenario plays: the files themselves, and one page of help for every command. */
const isCovered = ({ section, command }: Recorded): boolean =>
  section === 0 || /^flotillactl help \S+ --help$/.test(command);

test("every command of the transcripts is in a scenario", () => {
  const pairs = paired();
  const missing = fleet.filter((recorded) => !pairs.has(recorded) && !isCovered(recorded));
  assert.equal(
    missing.map(({ section, command }) => `${section}. ${command}`),
    [],
  );
});

test("what is marked as the same is what fleet printed", () => {
  const wrong = [...paired()].filter(
    ([recorded, { step }]) =>
      step.mark === "same" && !matches(placeless(step.expected), placeless(recorded.lines)),
  );
  assert.equal(
    wrong.map(([, { at, step }]) => `${at} $ ${step.command}`),
    [],
  );
});

test("what is marked otherwise is not the same", () => {
  const wrong = [...paired()].filter(
    ([recorded, { step }]) =>
      step.mark !== "same" && matches(placeless(step.expected), placeless(recorded.lines)),
  );
  assert.equal(
    wrong.map(([, { at, step }]) => `${at} $ ${step.command}`),
    [],
  );
});

test("what has no counterpart is new, or says what it stands for", () => {
  const steps = new Set([...paired().values()].map(({ step }) => step));
  const wrong = scenarios.flatMap(({ file, steps: all }) =>
    all
      .filter((step) => !steps.has(step) && step.mark !== "new")
      .map((step) => `${file}:${step.line} $ ${step.command}`),
  );
  assert.equal(wrong, []);
});

test("docs/guides/migrate-from-fleet.md names scenarios that there are", () => {
  const text = readFileSync(
    fileURLToPath(new URL("../../../docs/guides/migrate-from-fleet.md", import.meta.url)),
    "utf8",
  );

  const known = new Set(scenarios.map(({ section }) => section));
  const named = [...text.matchAll(/(?<!\w)\[([\d, -]+)(?:, golden plans)?\]/g)].flatMap(([, list = ""]) =>
    list.split(", ").flatMap((part) => part.split("-").map(Number)),
  );
  assert.ok(named.length > 20);
  assert.equal(
    named.filter((section) => !known.has(section)),
    [],
  );
});

test.run();
