import type { Command } from "commander";
import { addWaitOptions, type WaitOptions } from "../arguments/change-options.ts";
import { tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { runStopVerb } from "../units/stop-verbs.ts";

export function define(command: Command): void {
  command
    .argument("[unit...]", "names of units, or quoted patterns of them: 'app@*'")
    .addHelpText("after", "\nGlobal units are not waited for.");
  addWaitOptions(command).action(async (units: string[], options: WaitOptions, self: Command) => {
    const unloaded = await runStopVerb("unload", units, options, await openSession(self));
    if (options.block) tell(`Successfully unloaded units [${unloaded.map(({ name }) => name).join(" ")}].`);
  });
}
