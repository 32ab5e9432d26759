import { describeError, FlotillaError } from "../util/error.ts";
import type { MachineProblem } from "./verdict.ts";

/** The subject of a line: the name of a machine in cluster.toml, or "cluster". */
type About = string;

/** The changes and failures of bootstrap. */
export interface Report {
  /** Reports a change. In a dry run the change was not made. */
  changed(about: About, what: string): void;
  warn(about: About, complaint: MachineProblem): void;
  fail(about: About, complaint: MachineProblem): void;
  hasFailed(about: About): boolean;
  readonly changes: readonly { readonly about: About; readonly what: string }[];
  readonly warnings: readonly ({ readonly about: About } & MachineProblem)[];
  readonly failures: readonly ({ readonly about: About } & MachineProblem)[];
}

/** Collects all reports, and prints each one at once. */
export function createReport(say: (line: string) => void, width: number): Report {
  const changes: { about: About; what: string }[] = [];
  const warnings: ({ about: About } & MachineProblem)[] = [];
  const failures: ({ about: About } & MachineProblem)[] = [];
  const tell = (about: About, text: string) => say(`${about.padEnd(width)}  ${text}`);
  const explain = (about: About, label: string, { message, hint, commands = [] }: MachineProblem): void => {
    tell(about, `${label} ${message}`);
    if (hint) tell(about, `${" ".repeat(label.length)} ${hint}`);
    // Without the machine's name, so that they can be pasted.
    for (const command of commands) say(`    ${command}`);
  };
  return {
    changes,
    warnings,
    failures,
    changed: (about, what) => {
      changes.push({ about, what });
      tell(about, what);
    },
    warn: (about, complaint) => {
      // A rotation of keys visits the machines several times, and finds the same warnings each time.
      if (warnings.some((said) => said.about === about && said.message === complaint.message)) return;
      warnings.push({ about, ...complaint });
      explain(about, "Warning:", complaint);
    },
    fail: (about, complaint) => {
      failures.push({ about, ...complaint });
      explain(about, "Failed:", complaint);
    },
    hasFailed: (about) => failures.some((failure) => failure.about === about),
  };
}

export const problemOfError = (error: unknown): MachineProblem => ({
  message: describeError(error),
  hint: error instanceof FlotillaError ? error.hint : undefined,
});
