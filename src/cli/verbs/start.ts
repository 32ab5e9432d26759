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
    .addHelpText(
      "after",
      "\nReturns when they have run for a second, or have ended well. A unit that no machine can take is an error at\n" +
        "once, with the reasons of every machine; --timeout and --block-attempts wait for one. Global units are waited\n" +
        "for on every machine. With --replace a running unit gets the new contents and one restart, where it is; if it does not\n" +
        "start with them, the cluster gives it the former ones back, and the command fails.",
    );
  addWaitOptions(addSourceOptions(command)).action(
    async (units: string[], options: StartVerbOptions, self: Command) =>
      runStartVerb("start", units, options, await openSession(self)),
  );
}
