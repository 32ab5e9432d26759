// The hidden command that a shell calls when the user presses Tab. It completes commands and options from the program's
// own definition, and asks the cluster for names, such as those of units and machines.

import type { Command, Option } from "commander";
import type { Client } from "../../api/client/client.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import { describeError } from "../../util/error.ts";
import { wholeProgram } from "../command.ts";
import { debug, print } from "../output/terminal.ts";
import { openSession } from "../session.ts";

/** How long completion waits for names, in seconds. */
const timeoutS = 2;

/** The scripts of `flotillactl completion` call this command. It prints the completions of the last word, one a line. */
export function define(command: Command): void {
  command.argument("[words...]").action(async (words: string[]) => {
    const whole = await wholeProgram(process.env);
    const { words: found, names } = complete(whole, words);
    for (const word of found) print(word);
    if (names === undefined) return;

    const known = await namesOf(names, whole, words).catch((error: unknown) => {
      debug(`cannot fetch names: ${describeError(error)}`);
      return [];
    });
    for (const name of known) if (name.startsWith(words.at(-1) ?? "")) print(name);
  });
}

/** Completes the name of a machine, or its address if it has no name or another machine has the same. */
const wordsFor = (machines: readonly MachineView[]): string[] =>
  machines.map(({ name, address }) =>
    name && machines.filter((other) => other.name === name).length === 1 ? name : address,
  );

async function namesOf(kind: Kind, whole: Command, words: readonly string[]): Promise<string[]> {
  if (kind === "template") {
    const { listTemplates } = await import("../../template/find.ts");
    return (await listTemplates()).map(({ name }) => name);
  }

  whole.exitOverride().parseOptions([...words.slice(0, -1)]);
  for (const limit of ["requestTimeout", "sshTimeout"]) whole.setOptionValue(limit, timeoutS);
  return namesIn((await openSession(whole)).client, kind);
}

async function namesIn(client: Client, kind: Exclude<Kind, "template">): Promise<string[]> {
  switch (kind) {
    case "machine":
      return wordsFor((await client.machines()).machines);
    case "target":
      return (await Promise.all([namesIn(client, "machine"), namesIn(client, "unit")])).flat();
    case "member":
      return (await client.call("GET /v1/members")).members.map(({ id }) => id);
    case "volume":
      return (await client.call("GET /v1/volumes")).volumes
        .filter(({ driver }) => driver !== null)
        .map(({ name }) => name);
    case "unit":
      return (await client.units()).units.filter(({ isDestroyed }) => !isDestroyed).map(({ name }) => name);
  }
}

/** The kinds of names that can be completed. Arguments and options have these as their names. */
const kinds = ["unit", "machine", "target", "member", "volume", "template"] as const;
export type Kind = (typeof kinds)[number];

/** The completions of the last word of a command line. */
export interface Completion {
  readonly words: readonly string[];
  /** A kind of names that also fit. The caller asks the cluster for them. */
  readonly names: Kind | undefined;
}

const nothing: Completion = { words: [], names: undefined };

/** Completes the last word of `given`, which are the words after the program's name. The shell completes names of files. */
export function complete(program: Command, given: readonly string[]): Completion {
  const current = given.at(-1) ?? "";
  const { chain, operands, open } = readUpTo(program, given.slice(0, -1));
  const command = chain.at(-1) ?? program;
  const beginning = (words: readonly string[]) => words.filter((word) => word.startsWith(current)).sort();
  const namesOf = (word: string | undefined) => ({ ...nothing, names: kinds.find((kind) => kind === word) });

  if (open) return namesOf(open.name());
  if (current.startsWith("-")) return { ...nothing, words: beginning(chain.flatMap(optionsOf)) };
  if (operands === 0 && command.commands.length > 0) {
    return { ...nothing, words: beginning(command.commands.map((child) => child.name())) };
  }

  const all = command.registeredArguments;
  const argument = all[operands] ?? (all.at(-1)?.variadic ? all.at(-1) : undefined);
  return namesOf(argument?.name());
}

/** Returns the command with its parents, the number of its operands, and the option that still needs its value. */
function readUpTo(program: Command, words: readonly string[]) {
  const chain = [program];
  let operands = 0;
  let open: Option | undefined;

  for (const word of words) {
    const command = chain.at(-1) ?? program;
    const child = command.commands.find((each) => each.name() === word);

    const option = chain
      .flatMap(({ options }) => options)
      .find(({ long, short }) => long === word || short === word);

    if (open) open = undefined;
    else if (word.startsWith("-")) open = option?.required ? option : undefined;
    else if (child !== undefined && operands === 0) chain.push(child);
    else operands++;
  }

  return { chain, operands, open };
}

const optionsOf = (command: Command): string[] =>
  command
    .createHelp()
    .visibleOptions(command)
    .flatMap(({ long }) => long ?? []);
