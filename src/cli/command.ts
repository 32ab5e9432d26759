// How a command of flotillactl is declared: its name, summary and examples, and the module that defines the rest. The
// declarations are enough for the overview and for finding a command, so only one module is loaded in each run.
// commands/list.ts has those of the core.

import { Command } from "commander";
import { enabledFeatures, type FeatureRole, loadRoles } from "../core/feature.ts";
import { addGlobalOptions } from "./arguments/global-options.ts";
import { coreCommands } from "./commands/list.ts";
import { explainWrongSubcommands } from "./equivalents.ts";
import { addExamples } from "./help.ts";

declare module "../core/feature.ts" {
  interface Feature {
    readonly commands?: readonly (CommandDeclaration | CommandExtension)[];
  }
}

/** The headings of the overview. */
export const commandGroups = {
  units: "Deploy and run units:",
  monitoring: "Monitor and troubleshoot:",
  data: "Manage data:",
  cluster: "Manage the cluster:",
  tools: "Templates and tools:",
} as const;

/** Adds the arguments, options, subcommands and actions of a command. */
type Define = (command: Command) => void;

interface Declaration {
  /** The command before which this one is listed. By default it comes last. */
  readonly before?: string;
  /** Arguments for the examples in the help. A test parses each of them. */
  readonly examples: readonly string[];
  /** What exit status 0 promises, for a command that changes something; or the same by subcommand. */
  readonly success?: string | Readonly<Record<string, string>>;
  /** The roles whose hooks it calls. For example, the parser of unit files needs `options`. A test checks this. */
  readonly roles?: readonly FeatureRole[];
  /** Only the module of the command that runs is loaded. A module of several commands maps their names to definitions. */
  load(): Promise<{ readonly define: Define | Readonly<Record<string, Define>> }>;
}

/** A command of flotillactl. The overview, the help, completion and the manual page are all generated from this. */
export interface CommandDeclaration extends Declaration {
  readonly name: string;
  readonly group: keyof typeof commandGroups;
  readonly summary: string;
  /** It cannot be abbreviated, because scripts may use a prefix of its name for an older command. */
  readonly needsFullName?: true;
  /** It stops or removes something, so an abbreviation is refused: `de` may be meant as "deploy". */
  readonly isDestructive?: true;
  /** Separates its own arguments from those of a remote command. `valued` are the options that take a value. */
  guard?(args: readonly string[], valued: ReadonlySet<string>): string[];
  /** No list shows it, because only programs call it. */
  readonly isHidden?: true;
  /** Its output may continue until the reader closes the pipe. */
  readonly isEndless?: true;
  /** It needs no cluster. A list names the subcommands that need none. */
  readonly isLocal?: true | readonly string[];
}

/** Subcommands that a feature adds to a command declared elsewhere. `define` receives that command. */
interface CommandExtension extends Declaration {
  readonly extends: string;
}

const ofFeatures = () => enabledFeatures().flatMap(({ commands = [] }) => commands);

/** All commands, in the order of the overview. */
export function declaredCommands(): CommandDeclaration[] {
  const all = [...coreCommands];
  for (const one of ofFeatures()) {
    if ("name" in one) {
      all.splice(
        indexOrEnd(
          all.map(({ name }) => name),
          one.before,
        ),
        0,
        one,
      );
    }
  }

  return Object.keys(commandGroups).flatMap((group) => all.filter((one) => one.group === group));
}

const indexOrEnd = (names: readonly string[], name = ""): number =>
  names.includes(name) ? names.indexOf(name) : names.length;

/** Adds the command as the overview lists it, without loading its module. */
export const listCommand = (program: Command, { name, summary, group }: CommandDeclaration): Command =>
  program.command(name).description(summary).helpGroup(commandGroups[group]);

/** Adds the command with its options, subcommands and actions. */
export async function addCommand(program: Command, declaration: CommandDeclaration): Promise<Command> {
  const extensions = ofFeatures().filter((one) => "extends" in one && one.extends === declaration.name);
  const parts = [declaration, ...extensions];
  const roles = parts.flatMap((part) => part.roles ?? []);
  const command = listCommand(program, declaration).hook("preAction", () => loadRoles(...roles));

  // Commander has no other way to order subcommands.
  const children = command.commands as Command[];
  for (const { load, before, success } of parts) {
    const known = children.map((child) => child.name());
    const { define } = await load();
    (typeof define === "function" ? define : define[declaration.name])?.(command);
    children.splice(indexOrEnd(known, before), 0, ...children.splice(known.length));
    describeSuccess(command, success);
  }

  if (children.length > 0) explainWrongSubcommands(command);
  distributeExamples(
    command,
    parts.flatMap(({ examples }) => examples),
  );
  return command;
}

function describeSuccess(command: Command, success: Declaration["success"] = {}): void {
  if (typeof success === "string") {
    command.addHelpText("after", `\n${command.createHelp().boxWrap(`Status 0: ${success}.`, 79)}`);
  } else {
    for (const child of command.commands) describeSuccess(child, success[child.name()]);
  }
}

/** Each subcommand shows its own examples, and its parent the first of each. */
function distributeExamples(command: Command, examples: readonly string[]): void {
  const lineOf = (example: string): string => `flotillactl ${command.name()} ${example}`.trimEnd();
  const firstOfEach = command.commands.flatMap((child) => {
    const own = examples.filter((example) => example.split(" ")[0] === child.name()).map(lineOf);
    addExamples(child, own);
    return own.slice(0, 1);
  });

  addExamples(command, command.commands.length > 0 ? firstOfEach : examples.map(lineOf));
}

/** flotillactl with all its commands, for manual pages and completion. */
export async function wholeProgram(environment: NodeJS.ProcessEnv = {}): Promise<Command> {
  const program = addGlobalOptions(new Command("flotillactl"), environment);
  for (const one of declaredCommands()) if (!one.isHidden) await addCommand(program, one);
  return program;
}
