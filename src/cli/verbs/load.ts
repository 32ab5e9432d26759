import type { Command } from "commander";
import { addSourceOptions, addWaitOptions } from "../arguments/change-options.ts";
import { openSession } from "../session.ts";
import { runStartVerb, type StartVerbOptions } from "../units/start-verbs.ts";

export function define(command: Command): void {
  command
    .argument(
      "[unit...]",
      "names of known units, unit files, instances of templates, or unit templates (.njk)",
    )
    .addHelpText("after", "\nA unit that is running stays so. Global units are waited for on every machine.");
  addWaitOptions(addSourceOptions(command)).action(
    async (units: string[], options: StartVerbOptions, self: Command) =>
      runStartVerb("load", units, options, await openSession(self)),
  );
}
