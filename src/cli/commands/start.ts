import type { Command } from "commander";
import { addSourceOptions, addWaitOptions } from "../arguments/change-options.ts";
import { openSession } from "../session.ts";
import { runStartVerb, type StartVerbOptions } from "../units/start-verbs.ts";

export function define(command: Command): void {
  command
    .argument("[unit...]", "unit names, unit files, template instances, or unit templates (.njk)")
    .option("--rolling", "with --replace: update one unit at a time, and roll all back if one fails")
    .addHelpText(
      "after",
      `
The command returns when the units have been active and healthy for one second,
or have exited successfully. For a global unit, it waits for every machine. If
no machine is eligible, it fails at once and prints the reason for each
machine; use --timeout or --block-attempts to wait instead.

With --replace, a running unit is updated and restarted once on its machine.
If the new revision fails to start, the unit is rolled back and the command
fails. With --rolling, a template is updated together with all its instances.`,
    );
  addWaitOptions(addSourceOptions(command)).action(
    async (units: string[], options: StartVerbOptions, self: Command) =>
      runStartVerb("start", units, options, await openSession(self)),
  );
}
