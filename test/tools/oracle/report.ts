// Prints the oracle's results: each difference that the manual does not list, and the score.
import type { Difference, Outcome, Trial } from "./compare.ts";
import { isUnexplained, judge } from "./exceptions.ts";
import type { Report } from "./run.ts";
import type { Scenario } from "./scenario.ts";

const comparedOf = ({ trials }: Report): Trial[] => trials.filter(({ isComparable }) => isComparable);

export const hasFailed = ({ trials }: Report): boolean => trials.some(isUnexplained);

function describeDifference(difference: Difference): string {
  if (difference.kind === "order") {
    return `the order of ${difference.after} and ${difference.unit}`;
  }

  return difference.kind === "unit" ? difference.unit : "the exit status";
}

function describeOutcome(manager: string, { isSuccess, events, running }: Outcome): string {
  const status = isSuccess ? "succeeds" : "fails";
  return `      ${manager} ${status}; logged: ${events.join(", ") || "-"}; running: ${[...running.keys()].join(" ") || "-"}`;
}

/** Omits the lines that all units have. */
function describeUnits({ units, hostUnits }: Scenario): string[] {
  return Object.entries({ ...units, ...hostUnits }).map(([name, text]) => {
    const lines = text
      .split("\n")
      .filter((line) => !/^(\[|$|Description=|StartLimit|ExecStart=\{|Type=notify)/.test(line));
    return `  ${name}: ${lines.join("; ")}`;
  });
}

function describeStep(trial: Trial, isVerbose: boolean): string[] {
  if (!trial.isComparable) {
    return [`  - ${trial.step}: not compared`];
  }

  const { rows, unexplained } = judge(trial);
  const notes = [
    ...rows.map((row) => `as listed (${row})`),
    ...unexplained.map((difference) => `DIFFERS in ${describeDifference(difference)}`),
  ];

  const heading = `  - ${trial.step}: ${notes.join("; ") || "same"}`;
  if (unexplained.length === 0 && !isVerbose) {
    return [heading];
  }

  // The deeply indented lines of `apply` are the diff.
  const output = trial.flotilla.output.split("\n").filter((line) => !/^( {4}[ +@-]|$)/.test(line));
  return [
    heading,
    describeOutcome("systemd ", trial.systemd),
    describeOutcome("Flotilla", trial.flotilla),
    ...output.map((line) => `      | ${line}`),
  ];
}

export function describeReport({ scenario, trials }: Report, isVerbose: boolean): string {
  const steps = trials.flatMap((trial) => describeStep(trial, isVerbose));
  return [scenario.name, ...describeUnits(scenario), ...steps].join("\n");
}

export function describeScore(reports: readonly Report[]): string {
  const rowsOf = (report: Report): string[] => comparedOf(report).flatMap((trial) => judge(trial).rows);
  const passed = reports.filter((report) => !hasFailed(report));
  const same = passed.filter((report) => rowsOf(report).length === 0);
  const rows = reports.flatMap(rowsOf);
  const steps = reports.flatMap(({ scenario }) => scenario.steps);

  return [
    ...[...new Set(rows)].map((row) => `${rows.filter((each) => each === row).length} steps: ${row}`),
    `${reports.flatMap(comparedOf).length} of ${steps.length} steps were compared.`,
    `Of ${reports.length} scenarios, ${same.length} are the same, ${passed.length - same.length} differ as the manual ` +
      `says, and ${reports.length - passed.length} differ otherwise.`,
  ].join("\n");
}
