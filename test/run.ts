// The test runner: every test file is a process of its own. docs/internals/testing.md describes the tiers.

import { compileSources } from "./runner/compile.ts";
import { endJobs, type Job, runJob } from "./runner/job.ts";
import {
  isSuccess,
  type Outcome,
  programOutcome,
  readOutcome,
  summary,
  withoutSkips,
} from "./runner/outcome.ts";
import { filesOf, type Stage, stagesMatching, tiers } from "./runner/plan.ts";
import { parseCommandLine } from "./tools/command-line.ts";

const USAGE = `usage: just test [PART_OF_A_PATH...]
Runs the checks and the tests that need no root, or the matching test files of any tier.
just ci and just test-all run the other two tiers.`;

const { values: options, positionals: filters } = parseCommandLine(USAGE, {
  options: { tier: { type: "string", default: "plain" } },
  allowPositionals: true,
});
const tier = filters.length > 0 ? { stages: () => stagesMatching(filters) } : tiers[options.tier];
if (tier === undefined) {
  console.error(`usage: run.ts [--tier ${Object.keys(tiers).join("|")}] [PART_OF_A_PATH...]`);
  process.exit(2);
}
const isPlain = tier === tiers["plain"];
const maySkip = ["plain", "client"].includes(options.tier) && process.env["FLOTILLA_REQUIRE_RIG"] !== "1";

interface Result extends Outcome {
  readonly name: string;
  readonly seconds: number;
}
const results: Result[] = [];

let isInterrupted = false;
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => {
    isInterrupted = true;
    endJobs();
  });
}

function lineOf({ name, seconds, passed, failed, note }: Result): string {
  const word = failed > 0 ? "FAIL" : passed > 0 ? "ok  " : "SKIP";
  const counts = `${failed > 0 ? `${failed} failed, ` : ""}${passed} passed`;
  return `${word}  ${name}  ${counts}, ${seconds.toFixed(1)} s${note === undefined ? "" : ` (${note})`}`;
}

async function run(job: Job): Promise<void> {
  const startMs = performance.now();
  const { output, ending } = await runJob(job);
  if (isInterrupted) return;
  const outcome = job.kind === "tests" ? readOutcome(output, ending) : programOutcome(ending);
  const seconds = (performance.now() - startMs) / 1000;
  const result = { ...(maySkip ? outcome : withoutSkips(outcome)), name: job.name, seconds };
  results.push(result);
  console.log(lineOf(result));
  const figures = job.kind === "program" ? output.trimEnd().split("\n").at(-1) : undefined;
  const shown = result.failed > 0 ? output : figures;
  if (shown) console.log(shown.replace(/^/gm, "    | "));
}

async function runStage({ jobs, atOnce, background = [] }: Stage): Promise<void> {
  const waiting = [...jobs];
  const work = async (queue: Job[]) => {
    for (let job = queue.shift(); job !== undefined && !isInterrupted; job = queue.shift()) await run(job);
  };
  await Promise.all([...Array.from({ length: atOnce }, () => work(waiting)), work([...background])]);
}

function section(title: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log([`\n${title}:`, ...lines].join("\n  "));
}

function sumUp(budgetMinutes = Number.POSITIVE_INFINITY): void {
  const slowest = results.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10);
  section(
    "Slowest",
    slowest.map(({ name, seconds }) => `${seconds.toFixed(1).padStart(6)} s  ${name}`),
  );
  const otherTiers = [
    `${filesOf.ci.length} files, the demo and conformance: npx just ci (needs root)`,
    `${filesOf.all.length} files, stories, attacks, chaos, mutants and fresh seeds: npx just test-all (needs root)`,
  ];
  section("Not run", [
    ...results
      .filter(({ skipped }) => skipped > 0)
      .map(({ name, skipped, note }) => `${skipped} skipped in ${name}: ${note}`),
    ...(isPlain ? otherTiers : []),
  ]);
  section("Failed", results.filter(({ failed }) => failed > 0).map(lineOf));
  // Only a warning: a busy host must not fail a correct commit.
  const minutes = process.uptime() / 60;
  const warning = minutes > budgetMinutes ? ` Warning: the budget is ${budgetMinutes} minutes.` : "";
  console.log(`\nTook ${minutes.toFixed(1)} minutes.${warning}\n${summary(results)}`);
}

if (isPlain) await compileSources();
for (const stage of tier.stages()) await runStage(stage);
if (isInterrupted) process.exit(130);
if (results.length === 0) console.log(`no test file matches ${filters.join(" ")}`);
sumUp(tier.budgetMinutes);
process.exitCode = isSuccess(results) ? 0 : 1;
