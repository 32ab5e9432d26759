// Builds the command line with which flotillactl runs a user's command in or beside a service, over SSH. command.sh
// does the work on the machine.

import { commandPrefix, filesDirectory, runDirectory, unitDirectory } from "../../../core/lease/paths.ts";
import { scriptCommand } from "../../../core/machine/script.ts";
import { shellScript } from "../../../util/shell-script.ts";

/**
 * A command in a service (`exec`) or beside it (`run`). `cp` is the former if the service has a process, and otherwise the latter;
 * for a container, its command runs on the machine.
 */
export interface UnitCommand {
  readonly mode: "exec" | "run" | "cp";
  readonly unit: string;
  /** Distinguishes its transient unit from those of other commands. */
  readonly id: string;
  readonly hasTerminal: boolean;
  readonly words: readonly string[];
}

/** What the command does not take from its service. */
export interface Overrides {
  readonly entrypoint?: string;
  readonly user?: string;
  /** NAME=VALUE. */
  readonly env?: readonly string[];
  readonly workdir?: string;
}

/** A file that never exists. A service asserts it during a repair, so that nothing can start the service. */
export const startBarrier = `${runDirectory}/not-under-repair`;

/** After this many seconds without a message, both ends consider the connection lost. */
export const SILENCE_S = 30;

/** One argument of ExecStart=, whatever it contains (systemd.syntax(7), Quoting). */
const execWord = (word: string): string =>
  `"${word
    .replace(/[%$]/g, "$&$&")
    .replace(
      /["\\]|[^ -~\u0080-\u{10ffff}]/gu,
      (one) => `\\x${one.charCodeAt(0).toString(16).padStart(2, "0")}`,
    )}"`;

/**
 * The user's SSH configuration may choose another user than the cluster's, so only the machine knows whether sudo is needed.
 * sudo removes SSH_CLIENT from the environment, so that becomes the last argument.
 */
export const asRoot = (words: readonly string[]): string[] => [
  ...["sh", "-c", '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@" "$SSH_CLIENT"', "sh"],
  ...words,
];

/** The command line that runs it on the unit's machine. */
export function unitCommandLine(
  { mode, unit, id, hasTerminal, words }: UnitCommand,
  { entrypoint, user = "", env = [], workdir }: Overrides = {},
): string[] {
  const values = {
    UNITS: unitDirectory,
    RUN: runDirectory,
    FILES: filesDirectory,
    BARRIER: startBarrier,
    SILENCE_S,
  };

  const script = (name: string): string => shellScript(`features/repairs/scripts/${name}.sh`, values);
  const args = [
    entrypoint === undefined ? "" : execWord(entrypoint),
    ...[user, workdir === undefined ? "" : execWord(workdir), env.map(execWord).join("\n")],
    ...[mode, unit, `${commandPrefix}${id}`, hasTerminal ? "--pty" : "--pipe"],
    ...[String(words.length), words.map(execWord).join(" ")],
    ...[script("command-start"), script("command-watch")],
  ];

  return asRoot(scriptCommand({ shell: "bash", text: script("command"), name: `flotilla-${mode}`, args }));
}
