// SSH cannot pass a list of arguments. It passes one line to the user's login shell, which may be any shell and may
// print text of its own. This file builds a line that runs the same command under each, and removes that text from the
// output.

import type { Readable } from "node:stream";

/** One argument for a POSIX shell. */
export function quote(argument: string): string {
  return /^[A-Za-z0-9_@%+=:,./-]+$/.test(argument) ? argument : `'${argument.replaceAll("'", "'\\''")}'`;
}

/** The one line that sshd hands to the user's shell. */
export function commandLine(argv: readonly string[]): string {
  return argv.map(quote).join(" ");
}

/** `argv` as root. With -n sudo fails instead of asking for a password. */
export function asRoot(user: string, argv: readonly string[]): readonly string[] {
  return user === "root" ? argv : ["sudo", "-n", ...argv];
}

// sshd runs every command through the user's login shell, whose syntax is unknown and whose startup files may print anything.

/** Printed on both streams before the command. It is assembled by printf, so a shell that traces its commands cannot print it. */
// A string, because the web UI loads this file and has no Buffer.
const marker = "<flotilla-output>";

/**
 * Decodes and runs $1. bash reads ~/.bashrc if it believes that sshd has started it, which it does below SHLVL 2; it would then
 * print after the marker.
 */
const launcher = [
  "unset BASH_ENV",
  "export SHLVL=2",
  'printf "<%s>" flotilla-output',
  'printf "<%s>" flotilla-output >&2',
  'eval "exec $(printf %b "$1")"',
].join("; ");

/** Within single quotes, fish interprets \\ and \', and csh interprets ! and line ends. Other bytes depend on the locale. */
const unportable = /[^ -~]|['\\!]/gu;

const escapeBytes = (text: string): string =>
  text === "\n"
    ? "\\n"
    : [...Buffer.from(text)].map((byte) => `\\0${byte.toString(8).padStart(3, "0")}`).join("");

const encode = (argv: readonly string[]): string => commandLine(argv).replace(unportable, escapeBytes);

/** The line for sshd that runs `argv` unchanged under sh, bash, zsh, fish and csh. exec also skips the shell's exit hooks. */
export const loginCommand = (argv: readonly string[]): string =>
  `exec /bin/sh -c '${launcher}' sh '${encode(argv)}'`;

/** A longer command contains a script. */
const LOGGED_LENGTH_MAX = 160;

/** `read` takes no byte beyond the line, and fails if the connection ends within it. */
const pipedLauncher = 'read -r c && eval "exec $(printf %b "$c")"';

/**
 * sudo logs its arguments, and scripts would fill the machine's log. This moves a long command of `asRoot` into a line of `input`,
 * which must precede the command's own input. The log keeps the script's name.
 */
export function pipeThroughSudo(argv: readonly string[]): {
  readonly argv: readonly string[];
  readonly input?: string;
} {
  const [program, option, ...command] = argv;
  if (program !== "sudo" || option !== "-n" || command.join(" ").length <= LOGGED_LENGTH_MAX) return { argv };

  const name = command.findLast((word) => /^flotilla-[a-z-]+$/.test(word)) ?? "flotilla";
  return { argv: [program, option, "sh", "-c", pipedLauncher, name], input: `${encode(command)}\n` };
}

/** What the login did before the command. */
export interface LoginOutput {
  /** False while the login shell is still busy, and for good if it exits without running the command. */
  hasStarted(): boolean;
  /** Whether it printed to stdout, which breaks protocols that cannot skip it, such as SFTP. */
  isNoisy(): boolean;
  /** The end of what it printed, on one line. */
  text(): string;
}

const KEPT_BYTES = 400;

/** Removes the login's output from the streams of a `loginCommand`. Call it before any data arrives. */
export function skipLoginOutput(stdout: Readable, stderr: Readable): LoginOutput {
  const [out, error] = [skipToMarker(stdout), skipToMarker(stderr)];
  return {
    hasStarted: () => out.isFound,
    isNoisy: () => out.skipped.length > 0,
    text: () => `${out.skipped} ${error.skipped}`.replace(/[\s\p{Cc}]+/gu, " ").trim(),
  };
}

/** Filters in place, so that the channel keeps its events and its flow control, and later data costs nothing. */
function skipToMarker(stream: Readable): { readonly isFound: boolean; readonly skipped: Buffer } {
  const state = { isFound: false, skipped: Buffer.alloc(0) };
  const push = stream.push;
  stream.push = (chunk: Buffer | null) => {
    if (chunk === null) return push.call(stream, null);

    const bytes = Buffer.concat([state.skipped, chunk]);
    const index = bytes.indexOf(marker);
    state.isFound = index >= 0;
    state.skipped = (state.isFound ? bytes.subarray(0, index) : bytes).subarray(-KEPT_BYTES);
    if (state.isFound) stream.push = push;

    return push.call(stream, state.isFound ? bytes.subarray(index + marker.length) : Buffer.alloc(0));
  };

  return state;
}
