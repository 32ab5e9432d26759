import { type Command, Help } from "commander";

/** Ends the help of a command with these command lines. */
export function addExamples(command: Command, lines: readonly string[]): Command {
  return command.addHelpText("after", ["\nExamples:", ...lines].join("\n  "));
}

/** Lists the commands of a program before its options. Commander does the opposite, and aligns both to the longest option. */
export function listCommandsFirst(program: Command): Command {
  return program.configureHelp({
    formatHelp: (command, { helpWidth }) => {
      const format = (overrides: Partial<Help>): string => {
        const help = Object.assign(new Help(), { helpWidth }, overrides);
        return help.formatHelp(command, help);
      };
      if (command !== program) return format({});
      const options = format({ visibleCommands: () => [] });
      return format({ visibleOptions: () => [] }) + options.slice(options.indexOf("\nOptions:"));
    },
  });
}
