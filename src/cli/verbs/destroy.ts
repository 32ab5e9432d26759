import type { Command } from "commander";
import type { UnitView } from "../../api/contract/contract.ts";
import { addWaitOptions, type WaitOptions } from "../arguments/change-options.ts";
import { callMachine } from "../output/machine-name.ts";
import { tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { runStopVerb } from "../units/stop-verbs.ts";

/** Names the machines that could not be reached, because global units may still run there. */
async function nameUnreached({ client }: Session, units: readonly UnitView[]): Promise<void> {
  const globals = units.filter(({ isGlobal }) => isGlobal).map(({ name }) => name);
  if (globals.length === 0) return;
  for (const machine of (await client.machines()).machines)
    if (machine.status !== "ready")
      tell(
        `Warning: ${callMachine(machine)} cannot be reached: it stops ${globals.join(", ")} when it is back`,
      );
}

export function define(command: Command): void {
  command
    .argument("[unit...]", "names of units, or quoted patterns of them: 'app@*'")
    .addHelpText(
      "after",
      "\nReturns when they are stopped everywhere. It names the machines where a global unit cannot be stopped now.\n" +
        "A pattern matches templates only if it contains '@.': destroy '*' '*@.*' also removes them.",
    );
  addWaitOptions(command).action(async (units: string[], options: WaitOptions, self: Command) => {
    const session = await openSession(self);
    await nameUnreached(session, await runStopVerb("destroy", units, options, session));
  });
}
