// What the runner prints.
import type { Job } from "./job.ts";
import { summary } from "./outcome.ts";
import { hasPassed, type Result } from "./results.ts";

export function lineOf({ name, seconds, passed, failed, note }: Result): string {
  const word = failed > 0 ? "FAIL" : passed > 0 ? "ok  " : "SKIP";
  const counts = `${failed > 0 ? `${failed} failed, ` : ""}${passed} passed`;
  return `${word}  ${name}  ${counts}, ${seconds.toFixed(1)} s${note === undefined ? "" : ` (${note})`}`;
}

function section(title: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log([`\n${title}:`, ...lines].join("\n  "));
}

export function printSummary(
  results: readonly Result[],
  notRun: readonly string[],
  budgetMinutes = Number.POSITIVE_INFINITY,
): void {
  const slowest = results.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10);
  section(
    "Slowest",
    slowest.map(({ name, seconds }) => `${seconds.toFixed(1).padStart(6)} s  ${name}`),
  );

  section("Not run", [
    ...results
      .filter(({ skipped }) => skipped > 0)
      .map(({ name, skipped, note }) => `${skipped} skipped in ${name}: ${note}`),
    ...notRun,
  ]);

  section(
    "Failed",
    results.filter(({ failed }) => failed > 0).flatMap((result) => [lineOf(result), `      ${result.log}`]),
  );

  // Only a warning: a busy host must not fail a correct commit.
  const minutes = process.uptime() / 60;
  const warning = minutes > budgetMinutes ? ` Warning: the budget is ${budgetMinutes} minutes.` : "";
  console.log(`\nTook ${minutes.toFixed(1)} minutes.${warning}\n${summary(results)}`);
}

/** Prints each job with its latest result. */
export function printJobs(jobs: readonly Job[], history: readonly Result[], tree: string | undefined): void {
  const count = { here: 0, elsewhere: 0, failedFirst: 0 };
  for (const { name } of jobs) {
    const tries = history.filter((result) => result.name === name);
    const latest = tries.at(-1);
    const isCurrent = tree !== undefined && latest?.tree === tree;
    console.log(latest ? `${lineOf(latest)}${isCurrent ? "" : ", on another tree"}` : `-     ${name}`);
    if (latest && hasPassed(latest)) count[isCurrent ? "here" : "elsewhere"]++;
    if (tries[0]?.failed) count.failedFirst++;
  }

  console.log(
    `\n${jobs.length} jobs: ${count.here} passed on this tree, ${count.elsewhere} on another; ${count.failedFirst} failed at the first try`,
  );
}
