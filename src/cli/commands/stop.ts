import type { Command } from "commander";
import { addWaitOptions, type WaitOptions } from "../arguments/change-options.ts";
import { tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { runStopVerb } from "../units/stop-verbs.ts";

export function define(command: Command): void {
  command.argument("[unit...]", "unit names, or quoted glob patterns such as 'app@*'").addHelpText(
    "after",
    `
The command does not wait for global units. They keep running on machines
where another running unit requires them.`,
  );
  addWaitOptions(command).action(async (units: string[], options: WaitOptions, self: Command) => {
    const stopped = await runStopVerb("stop", units, options, await openSession(self));
    if (options.block) tell(`Successfully stopped units [${stopped.map(({ name }) => name).join(" ")}].`);
  });
}
