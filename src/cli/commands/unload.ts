import type { Command } from "commander";
import { addWaitOptions, type WaitOptions } from "../arguments/change-options.ts";
import { tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { runStopVerb } from "../units/stop-verbs.ts";

export function define(command: Command): void {
  command.argument("[unit...]", "unit names, or quoted glob patterns such as 'app@*'").addHelpText(
    "after",
    `
The command does not wait for global units.`,
  );
  addWaitOptions(command).action(async (units: string[], options: WaitOptions, self: Command) => {
    const unloaded = await runStopVerb("unload", units, options, await openSession(self));
    if (options.block) tell(`Successfully unloaded units [${unloaded.map(({ name }) => name).join(" ")}].`);
  });
}
