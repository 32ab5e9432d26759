// Flotilla has no agent on a machine, so it does its work there by shell scripts over SSH. `runScript` is the common
// way to run one: it builds the command line, and turns a failure into an error with the script's code.

import { FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import { type CommandOptions, type CommandResult, runAsRoot, runCommand } from "./ssh/exec.ts";
import type { Connection } from "./ssh/ssh.ts";

/** A shell script, and how to run it on a machine. */
export interface Script extends CommandOptions {
  readonly shell: "sh" | "bash";
  /** Usually from `shellScript`. */
  readonly text: string;
  /** `$0`, which the shell's messages and `ps` show. With `args` it defaults to the shell's name. */
  readonly name?: string;
  readonly args?: readonly string[];
  /** Runs it as the SSH user. The default is root. */
  readonly asUser?: boolean;
  /** Sets the shell's options -e and -u. */
  readonly isStrict?: boolean;
  /** Sends the text on standard input. The script then has no `name` and no `stdin` of its own. */
  readonly isPiped?: boolean;
  /** The machine kills it after so many seconds, even if the connection is lost. `limitMs` only limits our wait. */
  readonly killAfterS?: number;
  /** The error for any exit status but 0. Without this, every exit status is a result. */
  readonly failure?: {
    readonly code: string;
    /** The default is the error output, or else the exit status. */
    message?(stderr: string): string;
    /** The default is the machine. */
    readonly at?: string;
  };
}

/** Runs a script to its end. Rejects with its `failure`, and as `runCommand` does. */
export async function runScript(connection: Connection, script: Script): Promise<CommandResult> {
  const { text, asUser, isPiped, failure } = script;
  const run = asUser ? runCommand : runAsRoot;
  const result = await run(connection, scriptCommand(script), isPiped ? { ...script, stdin: text } : script);
  const { exitCode, stderr } = result;
  if (exitCode === 0 || !failure) return result;

  const message = failure.message?.(stderr) ?? (stderr || `exit status ${exitCode}`);
  throw new FlotillaError(failure.code, message, { at: failure.at ?? connection.at });
}

/** The command line of a script, without sudo. */
export function scriptCommand({ shell, text, name, args, isStrict, isPiped, killAfterS }: Script): string[] {
  const flags = `-${isStrict ? "eu" : ""}${isPiped ? "s" : "c"}`;
  const zeroth = name ?? (args && shell);
  const source = isPiped ? [] : zeroth === undefined ? [text] : [text, zeroth];

  return [
    ...(killAfterS === undefined ? [] : killedAfter(killAfterS)),
    shell,
    flags,
    ...source,
    ...(args ?? []),
  ];
}

/**
 * The words before a command that kill its whole process group after a time. The command then has no exit status, or 137.
 * `timeout --signal=KILL` does that only in GNU coreutils: uutils waits for the command, which 0.0.30 does not even kill.
 * So timeout sends SIGTERM to a shell, which kills the group.
 *
 * That shell runs time-limit.sh, which has no timer of its own. It starts the command in the background, because a trap would wait
 * for a command in the foreground. sh gives a background command /dev/null as its input and makes it ignore SIGINT and SIGQUIT, so
 * the script passes stdin through descriptor 8, and restores both signals if env can.
 */
export const killedAfter = (seconds: number): string[] => [
  ...["timeout", String(seconds)],
  ...["sh", "-c", shellScript("core/machine/time-limit.sh"), "flotilla-time-limit"],
];

/** A file by its name, which may have one directory before it. */
export interface ScratchFile {
  readonly name: string;
  readonly text: string;
}

/**
 * Reads files from stdin, as packFiles writes them, into a temporary directory `$d`, which is removed after the command. The
 * first line of the output is that directory. `template` is mktemp's.
 */
export const withFiles = (template: string, command: string): string =>
  shellScript("core/machine/files/scratch-files.sh", { TEMPLATE: template, COMMAND: command }).trimEnd();

/** "NAME BYTES" and that many bytes, for each file. */
export const packFiles = (files: readonly ScratchFile[]): Buffer =>
  Buffer.concat(
    files.flatMap(({ name, text }) => {
      const bytes = Buffer.from(text);
      return [Buffer.from(`${name} ${bytes.length}\n`), bytes];
    }),
  );
