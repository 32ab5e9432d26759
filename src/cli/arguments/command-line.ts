// Rewrites the command line before commander parses it. Commander knows neither abbreviated commands nor where a remote
// command begins, as in `flotillactl ssh MACHINE ls -l`.

import { usageError } from "../exit.ts";

/** The flags that take a value, with their dashes. */
type Valued = ReadonlySet<string>;

/** In a group of short flags, such as `-itu`, the first that has a value takes the rest of the word, or else the next word. */
const takesNextWord = (arg: string, valued: Valued): boolean =>
  arg.startsWith("--")
    ? valued.has(arg)
    : [...arg].findIndex((letter) => valued.has(`-${letter}`)) === arg.length - 1;

/** The indexes of the words that are neither options nor their values. Words after `--` do not count. */
function operands(args: readonly string[], valued: Valued): number[] {
  const found: number[] = [];
  for (let i = 0; i < args.length && args[i] !== "--"; i++) {
    const arg = args[i] ?? "";
    if (!arg.startsWith("-") || arg === "-") found.push(i);
    else if (takesNextWord(arg, valued)) i++;
  }

  return found;
}

/** The index of the command; undefined: there is none. */
export function commandIndex(args: readonly string[], valued: Valued): number | undefined {
  return operands(args, valued)[0];
}

/**
 * The command whose name is `given` or begins with it, as in cobra. Other words are returned unchanged.
 * @throws FlotillaError `usage` when several commands begin with it
 */
export function completeCommand(given: string, known: readonly string[]): string {
  if (known.includes(given)) return given;

  const [first, ...others] = known.filter((name) => name.startsWith(given));
  if (first === undefined || given === "") return given;
  if (others.length === 0) return first;

  const all = [first, ...others];
  throw usageError(`unknown command '${given}'`, `did you mean one of ${all.join(", ")}?`);
}

/** Whether one of these options is given before `--`, with or without a value. */
export const isGiven = (args: readonly string[], names: readonly string[]): boolean =>
  args
    .slice(0, [...args, "--"].indexOf("--"))
    .some((arg) => names.some((name) => arg === name || arg.startsWith(`${name}=`)));

/**
 * Keeps the options of a remote command from being read as ours: `ssh MACHINE ls -l`. The command begins with the second word,
 * or with the first one if --machine or --unit is given. `args` are the words after the command.
 */
export function guardRemoteCommand(args: readonly string[], valued: Valued): string[] {
  const words = operands(args, valued);
  const isNamed = isGiven(args.slice(0, words[0]), ["--machine", "--unit"]);
  const start = isNamed ? words[0] : words[1];
  return start === undefined ? [...args] : [...args.slice(0, start), "--", ...args.slice(start)];
}

/** As `guardRemoteCommand`, but every word after the first operand belongs to the remote command, except for a leading `--`. */
export function guardAfterOperand(args: readonly string[], valued: Valued): string[] {
  const [first] = operands(args, valued);
  if (first === undefined || args[first + 1] === "--") return [...args];
  return [...args.slice(0, first + 1), "--", ...args.slice(first + 1)];
}
