import type { Command } from "commander";
import type { UnitView } from "../../api/contract/contract.ts";
import { addWaitOptions, isPatient, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { callOnTerminal } from "../output/machine-name.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { selectUnits } from "../units/selection.ts";
import { refuseShortfalls } from "../units/shortfall.ts";
import { waitForUnits } from "../units/wait.ts";

async function restart(given: readonly string[], options: WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const units = await selectUnits(session.client, given);
  const names = units.map(({ name }) => name);
  const request = session.client.restart({ names });
  await tellOnInterrupt(`restart of ${names.join(", ")} may have been asked for`, request);
  await followRestart(session, "restart", units, options);
  if (options.block) tell(`Successfully restarted units [${names.join(" ")}].`);
}

/** Waits until units that start again, because of this verb, are active anew. */
export async function followRestart(
  session: Session,
  verb: string,
  units: readonly UnitView[],
  options: WaitOptions,
): Promise<void> {
  for (const { name, isGlobal } of units) {
    if (isGlobal) print(`Triggered global unit ${name} ${verb}`);
    else if (!options.block) print(`Triggered unit ${name} ${verb}`);
  }
  if (!options.block) return;
  const names = units.map(({ name }) => name);
  const timeoutMs = timeoutMsOf(options);
  const waiting = waitForUnits(session, {
    names,
    goal: "launched" as const,
    timeoutMs,
    isPatient: isPatient(options),
    onReached: (name, unit) => {
      if (unit?.machine) print(`Unit ${name} launched on ${callOnTerminal(unit.machine)}`);
    },
  });
  const shortfalls = await tellOnInterrupt(`${verb} of ${names.join(", ")} goes on`, waiting);
  await refuseShortfalls(session, shortfalls, timeoutMs);
}

export function define(command: Command): void {
  command
    .argument("[unit...]", "names of units, or quoted patterns of them: 'app@*'")
    .addHelpText(
      "after",
      "\nThey stay on their machines, and what systemd stops along with them starts again too. Returns when all are\n" +
        "active anew; global units on every machine. A unit that is loaded is started.",
    );
  addWaitOptions(command).action(restart);
}
