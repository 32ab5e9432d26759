// `just bench --record`: runs the commands of the benchmarks page, and rewrites their tables.

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { resultsOf } from "./results.ts";
import { type Rows, tables } from "./tables.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const PAGE = `${ROOT}docs/reference/benchmarks.md`;

/** A caption, which names the command, release and host, and the tables below it. */
const BLOCK = /^`npx just (.+)` \(.+\):\n(?:\n(?:\|.*\n)+)*/gm;
const NUMBER = /\d+(?:\.\d+)?/g;
const IDLE_SHARE = 0.85;
const IDLE_SAMPLES = 30;

/** Pads no value with zeros that were not measured. */
function twoDigits(value: string): string {
  if (value.replace(/^[0.]+|\./g, "").length <= 2) return value;
  const rounded = Number(value).toPrecision(2);
  return rounded.includes("e") ? String(Number(rounded)) : rounded;
}

/** A few runs support only two significant digits. A count, which has no unit, stays exact. */
function roundCell(cell: string): string {
  if (/^\d+$/.test(cell)) return cell;
  if (!/^\d{4,}(\.\d+)? ms/.test(cell)) return cell.replace(NUMBER, twoDigits);
  return cell.replace(" ms", " s").replace(NUMBER, (ms) => twoDigits((Number(ms) / 1000).toFixed(3)));
}

const formatRows = (rows: Rows): string =>
  rows
    .map((row, index) => {
      if (row.length === 0) return "\n";

      const isHeader = !rows[index - 1]?.length;
      const cells = isHeader ? row : [row[0], ...row.slice(1).map(roundCell)];
      return `| ${cells.join(" | ")} |\n${isHeader ? `${"|---".repeat(row.length)}|\n` : ""}`;
    })
    .join("");

export const withTable = (page: string, command: string, host: string, rows: Rows): string =>
  page.replace(BLOCK, (block, found) =>
    found === command ? `\`npx just ${command}\` (${host}):\n\n${formatRows(rows)}` : block,
  );

/** The commands that contain one of `words`, or all. */
export function chooseCommands(page: string, words: readonly string[]): string[] {
  const commands = [...page.matchAll(BLOCK)]
    .map(([, command]) => command)
    .filter((command) => words.length === 0 || words.some((word) => command.includes(word)));
  if (commands.length === 0) throw new Error(`no command of ${PAGE} contains ${words.join(" or ")}`);

  return commands;
}

/** The load average would remember the previous benchmark for minutes. */
async function becomesIdle(): Promise<boolean> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
  for (let sample = 0; sample < IDLE_SAMPLES; sample++) {
    const before = idleMs();
    await sleep(2_000);
    if (idleMs() - before >= IDLE_SHARE * 2_000) return true;
  }

  return false;
}

function describeHost(): string {
  const { version } = JSON.parse(readFileSync(`${ROOT}package.json`, "utf8"));
  return `${version}, ${cpus().length} cores of ${cpus()[0].model}`;
}

/** Records the commands that contain one of `words`, or all. Returns those that failed; their figures stay. */
export async function record(words: readonly string[], say: (line: string) => void): Promise<string[]> {
  const commands = chooseCommands(readFileSync(PAGE, "utf8"), words);
  const failed: string[] = [];
  for (const [index, command] of commands.entries()) {
    if (!(await becomesIdle())) throw new Error(`the host is not idle; stopped before: ${command}`);

    say(`${index + 1}/${commands.length}: ${command}`);
    const line = `npx just ${command}${command.startsWith("bench ") ? " --json" : ""}`;
    const { status, signal, stdout } = spawnSync("bash", ["-c", line], {
      cwd: ROOT,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "inherit"],
    });
    if (signal !== null) throw new Error(`interrupted: ${command}`);

    // The page keeps only some of the figures.
    console.log(stdout);

    // A benchmark that was skipped prints nothing.
    if (status !== 0 || stdout.trim() === "") {
      failed.push(command);
    } else {
      const rows = tables[command](resultsOf(stdout));
      writeFileSync(PAGE, withTable(readFileSync(PAGE, "utf8"), command, describeHost(), rows));
    }
  }

  return failed;
}
