import type { Command } from "commander";
import { usageError } from "../../../cli/exit.ts";
import { openSession } from "../../../cli/session.ts";
import { isUnitName } from "../../../core/unit/name.ts";
import { chooseData, importData } from "../../datasets/commands/data.ts";
import { addEnvFileOption } from "./env-file-option.ts";

/** Adds `--from` to `data import`. */
export function define(data: Command): void {
  const dataImport = data.commands.find((command) => command.name() === "import");
  if (!dataImport) return;

  addEnvFileOption(dataImport)
    .option(
      "--from <machine[:directory]>",
      "start a new NAME.service with the files that this machine has; if <unit> is the directory of a Compose project, copy its data from Docker there",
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

      if ("envFile" in command.opts() && (from === undefined || isUnitName(given))) {
        throw usageError("--env-file requires --from and the directory of a Compose project");
      }

      if (from === undefined) return importData(given, command.opts(), command);
      if (isUnitName(given)) return chooseData(given, from, command);

      const { importProject } = await import("./compose-import.ts");
      return importProject(await openSession(command), given, command.optsWithGlobals());
    });
}
