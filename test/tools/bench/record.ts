// `just bench --record`: runs the commands of the benchmarks page, and puts their output below them.

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const PAGE = `${ROOT}docs/reference/benchmarks.md`;
const BLOCK = /^```console\n\$ (.+)\n[\s\S]*?^```$/gm;
const HOST = /^Measured with .*$/m;
const IDLE_SHARE = 0.85;
const IDLE_SAMPLES = 30;

const commandsOf = (page: string): string[] => [...page.matchAll(BLOCK)].map(([, command]) => command);

export const withOutput = (page: string, command: string, output: string): string =>
  page.replace(BLOCK, (block, found) =>
    found === command ? `\`\`\`console\n$ ${command}\n${output.trim()}\n\`\`\`` : block,
  );

/** The commands that contain one of `words`, or all. The page names one version and one host for all its figures. */
export function chooseCommands(page: string, words: readonly string[], host: string): string[] {
  if (words.length === 0) return commandsOf(page);
  if (HOST.exec(page)?.[0] !== host)
    throw new Error("the other figures are from another version or processor; record all of them");
  const commands = commandsOf(page).filter((command) => words.some((word) => command.includes(word)));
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
  return `Measured with version ${version}, on ${cpus().length} cores of ${cpus()[0].model}.`;
}

/** Records the commands that contain one of `words`, or all. Returns those that failed; their figures stay. */
export async function record(words: readonly string[], say: (line: string) => void): Promise<string[]> {
  const commands = chooseCommands(readFileSync(PAGE, "utf8"), words, describeHost());
  const failed: string[] = [];
  for (const [index, command] of commands.entries()) {
    if (!(await becomesIdle())) throw new Error(`the host is not idle; stopped before: ${command}`);
    say(`${index + 1}/${commands.length}: ${command}`);
    const { status, signal, stdout } = spawnSync("bash", ["-o", "pipefail", "-c", command], {
      cwd: ROOT,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "inherit"],
    });
    if (signal !== null) throw new Error(`interrupted: ${command}`);
    // A benchmark that was skipped prints nothing.
    if (status !== 0 || stdout.trim() === "") failed.push(command);
    else {
      const page = withOutput(readFileSync(PAGE, "utf8"), command, stdout);
      writeFileSync(PAGE, page.replace(HOST, describeHost()));
    }
  }
  return failed;
}
