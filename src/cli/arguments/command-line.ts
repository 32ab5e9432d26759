import { usageError } from "../exit.ts";

// fleetctl's users type things that commander does not know: prefixes of commands, Go's `--flag=true`, fleetctl's `--l`.

/** The flags that take a value, with their dashes. */
type Valued = ReadonlySet<string>;

/** The indexes of the words that are neither options nor their values. Words after `--` do not count. */
function operands(args: readonly string[], valued: Valued): number[] {
  const found: number[] = [];
  for (let i = 0; i < args.length && args[i] !== "--"; i++) {
    const arg = args[i] ?? "";
    if (!arg.startsWith("-") || arg === "-") found.push(i);
    else if (valued.has(arg)) i++;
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

/** The flags without a value here, for which Go also takes `--flag=true` and `--flag=false`. */
const booleans = [
  ...["debug", "experimental-api", "strict-host-key-checking", "help", "version"],
  ...["full", "no-legend", "no-block", "replace", "follow", "sudo", "stale", "forward-agent", "sign"],
];
/** Short flags that fleetctl also accepts as long ones, by mistake. */
const shorthands: Readonly<Record<string, string>> = {
  "--l": "--full",
  "--f": "--follow",
  "--A": "--forward-agent",
  "--h": "--help",
};

/** Rewrites Go's spelling of flags, up to `--`. */
export function fromGo(args: readonly string[]): string[] {
  const end = args.indexOf("--");
  const ours = end < 0 ? args : args.slice(0, end);
  return [...ours.flatMap(flagFromGo), ...(end < 0 ? [] : args.slice(end))];
}

function flagFromGo(arg: string): string[] {
  const [, name = "", value = ""] = /^--([a-zA-Z-]+)=(\w+)$/.exec(arg) ?? [];
  const isTrue = /^(1|t|true)$/i.test(value);
  const isFalse = /^(0|f|false)$/i.test(value);
  const long = shorthands[`--${name}`]?.slice(2) ?? name;
  if (!booleans.includes(long) || !(isTrue || isFalse)) return [shorthands[arg] ?? arg];
  if (isTrue) return [`--${long}`];
  return long === "strict-host-key-checking" ? ["--no-strict-host-key-checking"] : [];
}

/** Whether one of these options is given before `--`, with or without a value. */
export const isGiven = (args: readonly string[], names: readonly string[]): boolean =>
  args.some((arg) => names.some((name) => arg === name || arg.startsWith(`${name}=`)));

/**
 * Keeps the options of a remote command from being read as ours: `ssh MACHINE ls -l`. The command begins with the second word,
 * or with the first one if --machine or --unit is given. `args` are the words after the verb.
 */
export function guardRemoteCommand(args: readonly string[], valued: Valued): string[] {
  const words = operands(args, valued);
  const isNamed = isGiven(args.slice(0, words[0]), ["--machine", "--unit"]);
  const start = isNamed ? words[0] : words[1];
  return start === undefined ? [...args] : [...args.slice(0, start), "--", ...args.slice(start)];
}
