import type { Command } from "commander";
import { openSession } from "../../../cli/session.ts";
import { importData } from "../../datasets/commands/data.ts";

/** Adds `--from` to `data import`. */
export function define(data: Command): void {
  data.commands
    .find((command) => command.name() === "import")
    ?.option(
      "--from <machine[:directory]>",
      "copy the data of a stopped Docker Compose project on this machine; <unit> is the project's directory, as for apply",
    )
    .action(async (given: string, { from }: { readonly from?: string }, command: Command) => {
      if (from === undefined) return importData(given, command.opts(), command);
      const { importProject } = await import("./compose-import.ts");
      return importProject(await openSession(command), given, command.optsWithGlobals());
    });
}
