// flotillactl has too many commands for one screen. This file gives it two overviews, a short one with the everyday
// commands and a full one, and adds examples to the help of a command.

import { type Command, Help } from "commander";

/** Ends the help of a command with these command lines. */
export function addExamples(command: Command, lines: readonly string[]): Command {
  return command.addHelpText("after", ["\nExamples:", ...lines].join("\n  "));
}

/** The commands of the short overview, in the order in which a new user needs them. It must fit into 24 lines. */
export const everydayCommands: readonly string[] = [
  "init",
  "bootstrap",
  "apply",
  "rollback",
  "start",
  "stop",
  "restart",
  "destroy",
  "ps",
  "why",
  "logs",
  "exec",
  "ready",
  "backup",
  "cluster",
  "machine",
];

const shortFooter = `
Run flotillactl help COMMAND for details, or flotillactl help --all for more.`;

const fullFooter = `
Run flotillactl help COMMAND for the options and examples of a command.
A command can be abbreviated to any unambiguous prefix, unless it is
destructive. The options above can also be set in the environment as
FLOTILLACTL_<OPTION> or FLEETCTL_<OPTION>, for example FLOTILLACTL_CA_FILE.`;

const firstSteps = ["flotillactl bootstrap cluster.toml", "flotillactl apply units.d", "flotillactl ready"];

/** Formats the help of a command as commander does, but with some of its methods replaced. */
type Format = (overrides: Partial<Help>) => string;

function setOverview(program: Command, overview: (format: Format) => string): Command {
  return program.configureHelp({
    formatHelp: (command, { helpWidth }) => {
      const format: Format = (overrides) => {
        const help = Object.assign(new Help(), { helpWidth }, overrides);
        return help.formatHelp(command, help);
      };

      return command === program ? overview(format) : format({});
    },
  });
}

/** Makes the program's help list only the everyday commands. */
export function useShortOverview(program: Command): void {
  const commands = everydayCommands.flatMap((name) => program.commands.filter((one) => one.name() === name));
  setOverview(program, (format) =>
    format({
      visibleOptions: () => [],
      visibleCommands: () => commands,
      groupItems: (_, visible) => new Map(visible.length > 0 ? [["Everyday commands:", visible]] : []),
    }),
  ).addHelpText("after", shortFooter);
}

/** Lists the commands of a program before its options. Commander does the opposite, and aligns both to the longest option. */
export function listCommandsFirst(program: Command): Command {
  return setOverview(program, (format) => {
    const options = format({ visibleCommands: () => [] });
    return format({ visibleOptions: () => [] }) + options.slice(options.indexOf("\nOptions:"));
  });
}

/** Makes the program's help list all commands and options. */
export function useFullOverview(program: Command): void {
  addExamples(listCommandsFirst(program).addHelpText("after", fullFooter), firstSteps);
}
