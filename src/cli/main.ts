// The entry point of flotillactl. It finds the command that the arguments name, loads only that command's module, and
// runs it. Errors become a message and an exit status here. command.ts shows how a command is declared.

import { Command, CommanderError } from "commander";
import { enableFeatures } from "../core/feature.ts";
import { fromGo } from "../features/fleet/commands/fleetctl.ts";
import { features, order } from "../features/list.ts";
import { hasCode } from "../util/error.ts";
import { commandIndex, completeCommand, isGiven } from "./arguments/command-line.ts";
import { addGlobalOptions, type GlobalOptions } from "./arguments/global-options.ts";
import { addCommand, type CommandDeclaration, declaredCommands, listCommand } from "./command.ts";
import { applyContext } from "./connection/contexts.ts";
import { didYouMean, hintForCommand } from "./equivalents.ts";
import { exitCodeOf, exitCodes, runExitHooks, usageError } from "./exit.ts";
import { useFullOverview, useShortOverview } from "./help.ts";
import { setDebugging, showProgress, tell, tellError } from "./output/terminal.ts";

/** The command that the arguments name. */
let chosen: CommandDeclaration | undefined;

function createProgram(): Command {
  const program = new Command("flotillactl")
    .description("Runs systemd units on a cluster of machines, with automatic failover.")
    .option("-v, --version", "print the version and exit")
    .helpCommand(false)
    .showSuggestionAfterError()
    .exitOverride()
    .configureOutput({ outputError: (text, write) => write(formatUsageError(text)) })
    .hook("preAction", (_, command) => {
      setDebugging(command.optsWithGlobals<GlobalOptions>().debug ?? false);
      endsWithOutput = chosen?.isEndless ?? false;

      const { isLocal = [] } = chosen ?? {};
      if (isLocal !== true && !isLocal.includes(command.name())) applyContext(program);
    });

  return addGlobalOptions(program, process.env);
}

/** Rewrites commander's `error: ...\n(Did you mean --full?)` like our other errors, and drops its far-fetched guesses. */
function formatUsageError(text: string): string {
  const [, option = ""] = /unknown option '([^'=]*)/.exec(text) ?? [];
  return text
    .replace(/^error: /, "Error: ")
    .replace(/missing required argument '(.*)'/, "no $1 given")
    .replace(/\n\(Did you mean (?:one of )?(.*)\?\)/, (_, guesses: string) => {
      const hint = didYouMean(option, guesses.split(", "));
      return hint === undefined ? "" : `\nHint: ${hint}`;
    });
}

/** `--name` and `-n` of the options that take a value. */
const valuedOf = (command: Command): Set<string> =>
  new Set(
    command.options
      .filter(({ required }) => required)
      .flatMap(({ long, short }) => [long, short ?? ""] as string[]),
  );

function commandName(word: string, declared: readonly CommandDeclaration[], isHelp: boolean): string {
  const known = declared.filter(({ name, needsFullName }) => !needsFullName || name === word);
  const verb = completeCommand(word, [...known.map(({ name }) => name), "help"]);
  const { isDestructive, summary } = known.find(({ name }) => name === verb) ?? {};
  if (!isDestructive || verb === word || isHelp) return verb;

  throw usageError(`unknown command '${word}'`, `${verb} needs its full name, because it would ${summary}`);
}

/** Registers the command that the arguments name. Returns the arguments in commander's spelling. */
async function prepare(program: Command, given: readonly string[]): Promise<string[]> {
  const valued = valuedOf(program);
  const index = commandIndex(given, valued);
  const isHelp = isGiven(fromGo(given), ["--help", "-h"]);
  const declared = declaredCommands();
  const verb = index === undefined ? undefined : commandName(given[index] ?? "", declared, isHelp);
  if (index !== undefined && verb === "help") {
    return prepare(program, [...given.slice(0, index), ...given.slice(index + 1), "--help"]);
  }

  chosen = declared.find(({ name }) => name === verb);
  if (index === undefined || chosen === undefined) {
    if (verb !== undefined) answerUnknownCommand(program, verb, declared, isHelp);
    return overview(program, declared, fromGo(given));
  }

  const own = await addCommand(program, chosen);
  const behind = given.slice(index + 1);
  const all = new Set([...valued, ...valuedOf(own)]);
  const ours = chosen.guard?.(behind, all) ?? behind;

  return fromGo([...given.slice(0, index), chosen.name, ...ours]);
}

function answerUnknownCommand(
  program: Command,
  word: string,
  declared: readonly CommandDeclaration[],
  isHelp: boolean,
): void {
  const names = declared.filter(({ isHidden }) => !isHidden).map(({ name }) => name);
  const [message, hint] = [`unknown command '${word}'`, hintForCommand(word, [...names, "help"])];

  // Commander answers --help before it looks at the command. Scripts may rely on its status 0, so this is no error.
  if (isHelp) tell(`Warning: ${message}; ${hint}`);

  // The word may also be the value of an unknown option, which commander reports first.
  program.on("command:*", () => {
    throw usageError(message, hint);
  });
}

/** Handles a command line without a command: --version, or an overview that loads no command. */
async function overview(
  program: Command,
  declared: readonly CommandDeclaration[],
  args: string[],
): Promise<string[]> {
  if (isGiven(args, ["--version", "-v"])) {
    chosen = declared.find(({ name }) => name === "version");
    if (chosen) await addCommand(program, chosen);
    return [...args.filter((arg) => arg !== "--version" && arg !== "-v"), "version"];
  }

  for (const one of declared) if (!one.isHidden) listCommand(program, one);
  const lastGroup = program.commands.at(-1)?.helpGroup() ?? "";
  program.command("help").argument("[command]").description("show help for a command").helpGroup(lastGroup);

  if (args.includes("--all")) useFullOverview(program);
  else useShortOverview(program);

  // As with fleetctl, no arguments are no error.
  return args.length === 0 ? ["--help"] : args;
}

/**
 * Ctrl-C is the normal end of commands such as `journal --follow`. An interruption with a hint is an error, because work
 * continues.
 */
const isNormalInterruption = (error: unknown): boolean =>
  hasCode(error, "interrupted") && error.hint === undefined;

/** Runs one command line and gives the exit status. */
async function run(given: string[]): Promise<number> {
  try {
    const program = createProgram();
    await program.parseAsync(await prepare(program, given), { from: "user" });
    return Number(process.exitCode ?? exitCodes.ok);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? exitCodes.ok : exitCodes.usage;
    if (!isNormalInterruption(error)) tellError(error);
    return exitCodeOf(error);
  } finally {
    runExitHooks();
    showProgress(undefined);
  }
}

/** Whether the command ends when its output is closed. */
let endsWithOutput = false;

// `flotillactl start a b | head -1` closes the pipe early. That is no error, and b must still start.
for (const stream of [process.stdout, process.stderr]) {
  stream.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") process.exit(exitCodes.failed);
    if (endsWithOutput) process.exit(exitCodes.ok);
  });
}

enableFeatures(features, order);
process.exitCode = await run(process.argv.slice(2));
