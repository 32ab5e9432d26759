// Prints the oracle's results: each difference that is not listed, and the score.
import type { Difference, Outcome, Verdict } from "./compare.ts";
import type { Scenario, Step } from "./scenario.ts";

export interface JudgedStep {
  readonly step: Step;
  /** Absent if the step was not compared. */
  readonly verdict: Verdict | undefined;
  /** Broken promises, which count even if the step was not compared. */
  readonly faults?: readonly string[];
  /** By the name of each side. */
  readonly outcomes: Readonly<Record<string, Outcome & { readonly status?: number }>>;
}

export interface Report {
  readonly scenario: Scenario;
  readonly steps: readonly JudgedStep[];
}

const verdictsOf = ({ steps }: Report): Verdict[] => steps.flatMap(({ verdict }) => verdict ?? []);

export const hasFailed = (report: Report): boolean =>
  verdictsOf(report).some(({ unexplained }) => unexplained.length > 0) ||
  report.steps.some(({ faults = [] }) => faults.length > 0);

function describeDifference(difference: Difference): string {
  if (difference.kind === "order") {
    return `the order of ${difference.after} and ${difference.unit}`;
  }

  return difference.kind === "unit" ? difference.unit : "the exit status";
}

function describeOutcome([side, outcome]: [string, JudgedStep["outcomes"][string]]): string[] {
  const { isSuccess, status, events, running, output } = outcome;
  const result = isSuccess ? "succeeds" : `fails${status === undefined ? "" : ` with ${status}`}`;

  // The deeply indented lines of `apply` are the diff.
  const lines = output.split("\n").filter((line) => !/^( {4}[ +@-]|$)/.test(line));

  return [
    `      ${side.padEnd(9)} ${result}; logged: ${events.join(", ") || "-"}; running: ${[...running.keys()].join(" ") || "-"}`,
    ...lines.map((line) => `      | ${line}`),
  ];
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

function describeStep({ step, verdict, faults = [], outcomes }: JudgedStep, isVerbose: boolean): string[] {
  if (verdict === undefined && faults.length === 0) {
    return [`  - ${step}: not compared`];
  }

  const { rows = [], unexplained = [] } = verdict ?? {};
  const notes = [
    ...rows.map((row) => `as listed (${row})`),
    ...unexplained.map((difference) => `DIFFERS in ${describeDifference(difference)}`),
    ...faults.map((fault) => `FAULT: ${fault}`),
  ];

  const heading = `  - ${step}: ${notes.join("; ") || "same"}`;
  if (unexplained.length === 0 && faults.length === 0 && !isVerbose) {
    return [heading];
  }

  return [heading, ...Object.entries(outcomes).flatMap(describeOutcome)];
}

export function describeReport({ scenario, steps }: Report, isVerbose: boolean): string {
  const lines = steps.flatMap((step) => describeStep(step, isVerbose));
  return [scenario.name, ...describeUnits(scenario), ...lines].join("\n");
}

export function describeScore(reports: readonly Report[]): string {
  const rowsOf = (report: Report): string[] => verdictsOf(report).flatMap(({ rows }) => rows);
  const passed = reports.filter((report) => !hasFailed(report));
  const same = passed.filter((report) => rowsOf(report).length === 0);
  const rows = reports.flatMap(rowsOf);
  const steps = reports.flatMap(({ scenario }) => scenario.steps);

  return [
    ...[...new Set(rows)].map((row) => `${rows.filter((each) => each === row).length} steps: ${row}`),
    `${reports.flatMap(verdictsOf).length} of ${steps.length} steps were compared.`,
    `Of ${reports.length} scenarios, ${same.length} are the same, ${passed.length - same.length} differ as listed, ` +
      `and ${reports.length - passed.length} differ otherwise.`,
  ].join("\n");
}
