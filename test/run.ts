// The test runner: every test file is a process of its own. docs/internals/testing.md describes the tiers.

import { compileSources } from "./runner/compile.ts";
import { endJobs, type Job, runJob } from "./runner/job.ts";
import { isSuccess, programOutcome, readOutcome, withoutSkips } from "./runner/outcome.ts";
import { filesOf, jobsOf, type Stage, stagesMatching, type Tier, tiers } from "./runner/plan.ts";
import { lineOf, printJobs, printSummary } from "./runner/report.ts";
import { hasPassed, type Result, readResults, recordResult } from "./runner/results.ts";
import { namedJobs, shardOf } from "./runner/selection.ts";
import { workingTree } from "./runner/tree.ts";
import { parseCommandLine } from "./tools/command-line.ts";

const USAGE = `usage: just test [OPTION...] [PART_OF_A_PATH...]
       just ci [OPTION...]
       just test-all [OPTION...]
Runs a tier, or the matching test files of any tier. Results and the output of failures are kept in .test-results/.
  --job NAME   run only this job, or those whose names contain NAME; may be repeated
  --shard I/N  run only the Ith of N parts
  --resume     omit the jobs whose latest run passed, with the same files and the same Node
  --any-tree   with --resume: also omit those that passed before files changed
  --list       run nothing, and print each job with its latest result
  --tier NAME  ${Object.keys(tiers).join(", ")} (default: plain)`;

const { values: options, positionals: filters } = parseCommandLine(USAGE, {
  options: {
    tier: { type: "string", default: "plain" },
    job: { type: "string", multiple: true, default: [] },
    shard: { type: "string", default: "1/1" },
    resume: { type: "boolean", default: false },
    "any-tree": { type: "boolean", default: false },
    list: { type: "boolean", default: false },
  },
  allowPositionals: true,
});

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function selectJobs(all: readonly Job[]): readonly Job[] {
  if (all.length === 0) refuse(`no test file matches ${filters.join(" ")}`);
  try {
    return shardOf(namedJobs(all, options.job), options.shard);
  } catch (error) {
    refuse((error as Error).message);
  }
}

const namedTier = tiers[options.tier] ?? refuse(`the tiers are ${Object.keys(tiers).join(", ")}`);
const tier: Tier = filters.length > 0 ? { stages: () => stagesMatching(filters) } : namedTier;
const maySkip = !namedTier.setup && process.env["FLOTILLA_REQUIRE_RIG"] !== "1";
const stages = tier.stages();
const selected = selectJobs(jobsOf(stages));
const tree = workingTree();
if (selected.length === 0) refuse(`the shard ${options.shard} has no jobs`);
if (options["any-tree"] && !options.resume) refuse("--any-tree needs --resume");

if (options.resume && !options["any-tree"] && tree === undefined) {
  refuse("git cannot tell whether files have changed; add --any-tree to resume regardless");
}

const results: Result[] = [];
const pending = new Set(selected);

let isInterrupted = false;

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => {
    isInterrupted = true;
    endJobs();
  });
}

function resume(): void {
  const latest = new Map(readResults().map((result) => [result.name, result]));
  for (const job of selected) {
    const result = latest.get(job.name);
    if (!result || !hasPassed(result) || (result.tree !== tree && !options["any-tree"])) continue;

    results.push(result);
    pending.delete(job);
  }

  console.log(`Resuming: ${results.length} of ${selected.length} jobs have already passed.`);
}

async function run(job: Job): Promise<void> {
  const startMs = performance.now();
  const { output, ending, journals } = await runJob(job);
  if (isInterrupted) return;

  const outcome = job.kind === "tests" ? readOutcome(output, ending) : programOutcome(ending);
  const seconds = Math.round(performance.now() - startMs) / 1000;

  // The many compiled jobs run a copy of the source, and are too short to ask git after each.
  const isUnchanged = job.isCompiled || workingTree() === tree;
  const result = recordResult(
    {
      name: job.name,
      tree: isUnchanged ? tree : undefined,
      seconds,
      ...(maySkip ? outcome : withoutSkips(outcome)),
    },
    output + journals,
  );

  results.push(result);
  pending.delete(job);
  console.log(lineOf(result));

  const figures = job.kind === "program" ? output.trimEnd().split("\n").at(-1) : undefined;
  const shown = result.failed > 0 ? output : figures;
  if (shown) console.log(shown.replace(/^/gm, "    | "));
}

async function runStage({ jobs, atOnce, background = [] }: Stage): Promise<void> {
  const waiting = [...jobs];

  const work = async (queue: Job[]) => {
    for (let job = queue.shift(); job !== undefined && !isInterrupted; job = queue.shift()) {
      if (pending.has(job)) await run(job);
    }
  };

  const deferred = [...background];
  const foreground = Promise.all(Array.from({ length: atOnce }, () => work(waiting)));

  // On a slow host the rigs leave little time, and the rest would then use a single core.
  await Promise.all([work(deferred), foreground.then(() => work(deferred))]);
}

function notRun(): string[] {
  if (isInterrupted) {
    return [`${pending.size} of ${selected.length} jobs, after an interrupt: continue with --resume`];
  }

  if (tier !== tiers["plain"]) return [];

  return [
    `${filesOf.ci.length} files, the demo and conformance: npx just ci (needs root)`,
    `${filesOf.all.length} files, stories, attacks, chaos, mutants and fresh seeds: npx just test-all (needs root)`,
  ];
}

if (options.list) {
  printJobs(selected, readResults(), tree);
} else {
  console.log(`Node ${process.version}, tree ${tree?.slice(0, 12) ?? "unknown"}`);
  if (options.resume) resume();

  try {
    if ([...pending].some((job) => job.isCompiled)) await compileSources();
  } catch (error) {
    // Ctrl-C also ends esbuild's process.
    if (!isInterrupted) throw error;
  }

  if (tier.setup && pending.size > 0 && !isInterrupted) await run(tier.setup);
  for (const stage of stages) await runStage(stage);
  printSummary(results, notRun(), tier.budgetMinutes);
  process.exitCode = isInterrupted ? 130 : isSuccess(results) ? 0 : 1;
}
