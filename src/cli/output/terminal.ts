// All output and questions of flotillactl pass through this file. Results go to stdout, which scripts read, and
// messages and progress go to stderr. On a terminal, control characters from machines are replaced, and progress is one
// line that is redrawn.

import { once } from "node:events";
import { stripVTControlCharacters } from "node:util";
import { describeError, FlotillaError } from "../../util/error.ts";

export function print(line: string): void {
  show(`${line}\n`);
}

/** Prints the lines with one system call, because there may be thousands. */
export function printLines(lines: readonly string[]): void {
  if (lines.length > 0) print(lines.join("\n"));
}

/** Prints a JSON document on stdout, also after `reserveStdoutForJson`. */
export function printJson(value: unknown): void {
  showProgress(undefined);
  write(process.stdout, `${JSON.stringify(value, null, 2)}\n`);
}

/** Prints the result of a command: `value` with --json, otherwise the lines for users. */
export function output(
  { json }: { readonly json?: boolean | undefined },
  value: unknown,
  lines: () => readonly string[],
): void {
  if (json) printJson(value);
  else printLines(lines());
}

/** Prints text without adding a newline. */
export function show(text: string): void {
  showProgress(undefined);
  write(isStdoutReserved ? process.stderr : process.stdout, text);
}

/** Control characters, except newlines, tabs and our own red and green. */
const CONTROL_CHARACTERS = /(?!\n|\t|\x1b\[(?:31|32|0)m)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Replaces control characters on a terminal, because text from machines and files must not control it. Programs get the text unchanged.
 */
export const readable = (text: string): string =>
  text.replace(CONTROL_CHARACTERS, (one) => `\\x${one.charCodeAt(0).toString(16).padStart(2, "0")}`);

function write(stream: NodeJS.WriteStream, text: string): void {
  stream.write(stream.isTTY ? readable(text) : text);
}

/** Prints lines. On a terminal, the indented lines of a diff are red and green. */
export function printWithDifferences(lines: readonly string[]): void {
  const isPlain = !process.stdout.isTTY || isStdoutReserved || Boolean(process.env["NO_COLOR"]);

  const paint = (line: string) => {
    const [, sign] = /^ {4}([+-])/.exec(line) ?? [];
    return sign === undefined ? line : `\x1b[${sign === "-" ? 31 : 32}m${line}\x1b[0m`;
  };

  print((isPlain ? lines : lines.map(paint)).join("\n"));
}

let isStdoutReserved = false;

/** Sends the output of commands to stderr from now on, because stdout is one JSON document. */
export function reserveStdoutForJson(): void {
  isStdoutReserved = true;
}

/** Prints a message on stderr, because scripts read stdout. */
export function tell(line: string): void {
  showProgress(undefined);
  write(process.stderr, `${line}\n`);
}

/** `Error: what` and `Hint: what to do`, on stderr. */
export function tellError(error: unknown): void {
  tell(`${inRed("Error:")} ${describeError(error)}`);
  if (error instanceof FlotillaError && error.hint !== undefined) tell(`Hint: ${error.hint}`);
  if (isDebugging && error instanceof Error) tell(error.stack ?? "");
}

let isDebugging = false;

export function setDebugging(wanted: boolean): void {
  isDebugging = wanted;
}

/** Prints a line about the progress of requests, only with --debug. */
export function debug(line: string): void {
  if (isDebugging) tell(`debug: ${line}`);
}

/** The progress that is shown now, and since when. */
let shown: { readonly text: string; readonly sinceMs: number; readonly ticking: NodeJS.Timeout } | undefined;

const LOG_TICK_MS = 5_000;
const LOG_REPEAT_MS = 30_000;
let progress: string | undefined;
let logging: NodeJS.Timeout | undefined;

/** From now on, prints progress as occasional lines if there is no terminal. A command that ends soon prints none. */
export function logProgress(): void {
  if (process.stderr.isTTY || logging) return;

  const beganMs = performance.now();
  let last = { text: "", atMs: 0 };
  logging = setInterval(() => {
    const atMs = performance.now() - beganMs;
    if (progress === undefined || (progress === last.text && atMs - last.atMs < LOG_REPEAT_MS)) return;

    last = { text: progress, atMs };
    write(process.stderr, `${progress} (${Math.round(atMs / 1_000)} s)\n`);
  }, LOG_TICK_MS).unref();
}

/** Shows a line of progress with its age on a terminal. The next call replaces it; undefined removes it. */
export function showProgress(text: string | undefined): void {
  progress = text;

  // Do not erase other output that does not end in a newline yet.
  if (!process.stderr.isTTY || text === shown?.text) return;

  clearInterval(shown?.ticking);
  shown =
    text === undefined ? undefined : { text, sinceMs: performance.now(), ticking: setInterval(draw, 1_000) };
  shown?.ticking.unref();
  draw();
}

/** Set while a question is shown, because progress would erase it. */
let isAsking = false;

async function ask(run: () => Promise<string>): Promise<string> {
  if (shown) process.stderr.write("\r\x1b[K");
  isAsking = true;

  try {
    return await run();
  } finally {
    isAsking = false;
    if (shown) draw();
  }
}

function draw(): void {
  if (isAsking) return;

  const seconds = shown ? Math.floor((performance.now() - shown.sinceMs) / 1_000) : 0;
  const suffix = seconds > 0 ? ` (${seconds} s)` : "";
  const width = Math.max(process.stderr.columns - 1, 20) - suffix.length;
  const line = stripVTControlCharacters(shown?.text ?? "").slice(0, width);

  process.stderr.write(`\r\x1b[K${line}${suffix}`);
}

/** Asks on the terminal; undefined without one, since nobody can answer. */
export async function askFor(question: string, signal: AbortSignal): Promise<string | undefined> {
  if (!process.stdin.isTTY) return undefined;

  const { createInterface } = await import("node:readline/promises");
  const asking = createInterface({ input: process.stdin, output: process.stderr });
  try {
    return (await ask(() => asking.question(`${question}: `, { signal }).catch(interrupted))).trim();
  } finally {
    asking.close();
  }
}

/** readline turns Ctrl-C into an error of its own. */
const interrupted = (cause: unknown): never => {
  throw new FlotillaError("interrupted", "interrupted", { cause });
};

/** Asks for a secret, without showing what is typed; undefined without a terminal. */
export async function askSecretly(question: string, signal: AbortSignal): Promise<string | undefined> {
  if (!process.stdin.isTTY) return undefined;

  const [{ createInterface }, { Writable }] = await Promise.all([
    import("node:readline/promises"),
    import("node:stream"),
  ]);

  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const asking = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    return await ask(() => {
      process.stderr.write(`${question}: `);
      return asking.question("", { signal }).catch(interrupted);
    });
  } finally {
    asking.close();
    process.stderr.write("\n");
  }
}

/** Asks on the terminal; false without one. */
export async function confirm(question: string, signal: AbortSignal): Promise<boolean> {
  return /^y(es)?$/i.test((await askFor(`${question} (yes/no)?`, signal)) ?? "");
}

/** @throws FlotillaError `not-confirmed` unless `isGiven` (by --yes), or the user agrees at the prompt */
export async function requireConsent(
  question: string,
  isGiven: boolean | undefined,
  signal: AbortSignal,
  { message = "nothing was changed", advice = "" } = {},
): Promise<void> {
  if (isGiven || (await confirm(question, signal))) return;

  throw new FlotillaError("not-confirmed", message, {
    hint: `confirm at the prompt, or use --yes${advice && `; ${advice}`}`,
  });
}

/** How long to wait for an answer from a pipe, in milliseconds. Usually it is already there. */
const ANSWER_MS = 1_000;

/** Reads the first line from a pipe, and leaves the rest there; undefined on a terminal, or if nothing comes. */
export async function readAnswer(): Promise<string | undefined> {
  const { stdin } = process;
  if (stdin.isTTY) return undefined;

  await once(stdin, "readable", { signal: AbortSignal.timeout(ANSWER_MS) }).catch(() => {});
  const piped: Buffer | null = stdin.read();
  stdin.unref?.();
  if (piped === null) return undefined;

  const [answer = ""] = piped.toString("utf8").split("\n");
  const rest = piped.subarray(Buffer.byteLength(answer) + 1);
  if (rest.length > 0) stdin.unshift(rest);
  return answer.trim();
}

function inRed(text: string): string {
  const isPlain = !process.stderr.isTTY || Boolean(process.env["NO_COLOR"]);
  return isPlain ? text : `\x1b[31m${text}\x1b[0m`;
}
