// The results of all runs in this checkout.
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Outcome } from "./outcome.ts";

export interface Result extends Outcome {
  readonly name: string;
  /** Undefined if git cannot tell, or if files have changed since the run began. */
  readonly tree: string | undefined;
  readonly seconds: number;
  /** The file with the output of a failed job. */
  readonly log?: string | undefined;
}

const DIRECTORY = ".test-results";
const FILE = `${DIRECTORY}/results.jsonl`;

/** A result says nothing about another Node, seed or kind of machine. */
const environment: string = [
  process.version,
  ...["FLOTILLA_SEED", "FLOTILLA_RIG_PROFILE", "FLOTILLA_RIG_RELEASES"]
    .filter((name) => process.env[name])
    .map((name) => `${name}=${process.env[name]}`),
].join(" ");

export const hasPassed = ({ failed, skipped }: Outcome): boolean => failed === 0 && skipped === 0;

/** Returns the result with the name of its log. */
export function recordResult(result: Result, output: string): Result {
  const at = new Date().toISOString();
  const stem = `${at} ${result.name}`.replace(/[^\w.]+/g, "-").slice(0, 120);
  const log = result.failed > 0 ? `${DIRECTORY}/${stem}.log` : undefined;
  mkdirSync(DIRECTORY, { recursive: true });
  if (log) writeFileSync(log, output);
  appendFileSync(FILE, `${JSON.stringify({ at, environment, ...result, log })}\n`);

  return { ...result, log };
}

/** The results from the present environment, oldest first. */
export function readResults(): Result[] {
  const lines = existsSync(FILE) ? readFileSync(FILE, "utf8").split("\n").filter(Boolean) : [];
  return lines.flatMap((line, index) => {
    try {
      const result = JSON.parse(line);
      return result.environment === environment ? [result] : [];
    } catch {
      console.error(`Warning: ignoring the damaged line ${index + 1} of ${FILE}`);
      return [];
    }
  });
}
