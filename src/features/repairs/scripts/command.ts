// Builds the command line with which flotillactl runs a user's command in or beside a service, over SSH. command.sh
// does the work on the machine.

import { commandPrefix, filesDirectory, runDirectory, unitDirectory } from "../../../core/lease/paths.ts";
import { scriptCommand } from "../../../core/machine/script.ts";
import { shellScript } from "../../../util/shell-script.ts";

/**
 * A user's command. Its mode says where it runs:
 *
 *   exec  in the service
 *   run   beside the service
 *   cp    like `exec` if the service has a process, and otherwise like `run`; for a container, on the machine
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

const variablesFile = (id: string): string => `/run/${commandPrefix}${id}.variables`;

/**
 * Every user can see a command line, and sudo logs it. The variables of a command therefore arrive beforehand, as the standard input of
 * this command line. Each ends with a NUL.
 */
export const variablesCommandLine = (id: string): string[] =>
  asRoot(["sh", "-c", 'umask 077; cat >"$1"', "sh", variablesFile(id)]);

/** How many bytes of a forwarded connection each end may send ahead, so that a slow reader holds up no other connection. */
export const RELAY_WINDOW = 1_048_576;

/** The command line of the far end of `forward`. */
export function relayCommandLine(unit: string, port: number): string[] {
  const text = shellScript("features/repairs/scripts/relay.sh", { WINDOW: RELAY_WINDOW });
  return asRoot(scriptCommand({ shell: "sh", text, name: "flotilla-forward", args: [unit, String(port)] }));
}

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

  // The labels are those in the header of command.sh.
  const args = [
    entrypoint === undefined ? "" : execWord(entrypoint), // ENTRYPOINT
    user, // USER
    workdir === undefined ? "" : execWord(workdir), // DIRECTORY
    env.length === 0 ? "" : variablesFile(id), // VARIABLES
    mode, // MODE
    unit, // SERVICE
    `${commandPrefix}${id}`, // NAME
    hasTerminal ? "--pty" : "--pipe",
    String(words.length), // COUNT
    words.map(execWord).join(" "), // WORDS
    script("command-start"), // START_SCRIPT
    script("command-watch"), // WATCH_SCRIPT
  ];

  return asRoot(scriptCommand({ shell: "bash", text: script("command"), name: `flotilla-${mode}`, args }));
}
