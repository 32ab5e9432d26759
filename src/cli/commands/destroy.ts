import type { Command } from "commander";
import type { UnitView } from "../../api/contract/unit.ts";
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
        `Warning: ${callMachine(machine)} is unreachable; ${globals.join(", ")} will be stopped there when it reconnects`,
      );
}

export function define(command: Command): void {
  command.argument("[unit...]", "unit names, or quoted glob patterns such as 'app@*'").addHelpText(
    "after",
    `
Waits until the units have stopped. If a global unit cannot be stopped on an
unreachable machine, a warning names the machine. A pattern matches template
units only if it contains '@.', so use '*' '*@.*' to destroy all units.`,
  );
  addWaitOptions(command).action(async (units: string[], options: WaitOptions, self: Command) => {
    const session = await openSession(self);
    await nameUnreached(session, await runStopVerb("destroy", units, options, session));
  });
}
