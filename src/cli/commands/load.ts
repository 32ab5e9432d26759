import type { Command } from "commander";
import { addSourceOptions, addWaitOptions } from "../arguments/change-options.ts";
import { openSession } from "../session.ts";
import { runStartVerb, type StartVerbOptions } from "../units/start-verbs.ts";

export function define(command: Command): void {
  command
    .argument("[unit...]", "unit names, unit files, template instances, or unit templates (.njk)")
    .addHelpText(
      "after",
      `
A running unit keeps running. For a global unit, the command waits for every
machine.`,
    );
  addWaitOptions(addSourceOptions(command)).action(
    async (units: string[], options: StartVerbOptions, self: Command) =>
      runStartVerb("load", units, options, await openSession(self)),
  );
}
