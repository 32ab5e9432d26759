import type { Command } from "commander";
import { addSourceOptions } from "../arguments/change-options.ts";
import { openSession } from "../session.ts";
import { runStartVerb, type StartVerbOptions } from "../units/start-verbs.ts";

export function define(command: Command): void {
  command.argument("[unit...]", "unit files, instances of submitted templates, or unit templates (.njk)");
  addSourceOptions(command).action(async (units: string[], options: StartVerbOptions, self: Command) =>
    runStartVerb("submit", units, options, await openSession(self)),
  );
}
