import type { Command } from "commander";
import { usageError } from "../../../cli/exit.ts";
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
    .option(
      "--keep-local <path>",
      "with --from, use the project's version of this file or directory where the machine's differs; may be repeated",
      (path: string, paths: readonly string[] = []) => [...paths, path],
    )
    .action(async (given: string, { from }: { readonly from?: string }, command: Command) => {
      if (from === undefined && "keepLocal" in command.opts()) {
        throw usageError("--keep-local requires --from");
      }

      if (from === undefined) return importData(given, command.opts(), command);
      const { importProject } = await import("./compose-import.ts");
      return importProject(await openSession(command), given, command.optsWithGlobals());
    });
}
