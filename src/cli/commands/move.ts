import type { Command } from "commander";
import type { LeftBehind } from "../../api/contract/common.ts";
import type { MoveAnswer, UnitView } from "../../api/contract/unit.ts";
import { failureOfMove, whyTakenBack } from "../../core/cluster/placement-history.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  addWaitOptions,
  type DataLossOptions,
  dataLossOption,
  timeoutMsOf,
  type WaitOptions,
} from "../arguments/change-options.ts";
import { tellOnInterrupt } from "../exit.ts";
import { askForMachine, callMachine } from "../machines/names.ts";
import { print, printJson, showProgress, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { journalTailOf } from "../units/failures.ts";
import { knownUnits, selectUnit } from "../units/selection.ts";
import { expectGoal } from "../units/wait.ts";

interface Options extends WaitOptions, DataLossOptions {
  readonly json?: boolean;
}

async function move(
  argument: string,
  machine: string | undefined,
  options: Options,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const { client } = session;
  const { name } = await selectUnit(client, argument);
  const target = machine === undefined ? undefined : await askForMachine(client, machine);
  const request = client.call("POST /v1/move", {
    body: { name, machine: target?.id, acceptDataLoss: options.acceptDataLoss },
  });
  showProgress(`preparing the target machine for ${name}`);
  const answer = await tellOnInterrupt(`the move of ${name} may already have been requested`, request);
  const { units, leftBehind } = answer;
  tellLeftBehind(leftBehind);
  if (options.block && units.length > 0)
    await tellOnInterrupt(
      `the move of ${name} continues in the background`,
      arrive(session, answer, timeoutMsOf(options)),
    );
  if (options.json) return printJson({ machine: answer.machine, units, leftBehind });
  const where = callMachine(answer.machine);
  if (units.length === 0) print(`Unit ${name} is already on ${where}`);
  for (const unit of units)
    print(options.block ? `Unit ${unit} moved to ${where}` : `Triggered unit ${unit} move to ${where}`);
}

/** Waits until every unit has its desired state. Throws if one of them ends up on another machine. */
export async function arrive(
  session: Session,
  { machine, units }: MoveAnswer,
  timeoutMs: number,
): Promise<void> {
  const strays: UnitView[] = [];
  const known = await knownUnits(session.client, units);
  for (const goal of ["launched", "loaded"] as const) {
    const names = known.filter(({ desired }) => (desired === "launched") === (goal === "launched"));
    await expectGoal(session, {
      names: names.map((unit) => unit.name),
      goal,
      timeoutMs,
      isPatient: true,
      onReached: (_, unit) => {
        if (unit?.machine && unit.machine.id !== machine.id) strays.push(unit);
      },
    });
  }
  const [stray] = strays;
  if (!stray?.machine) return;
  const { events } = await session.client.call("GET /v1/events");
  const why = whyTakenBack(events, units);
  if (why !== undefined)
    throw new FlotillaError("move-failed", `${stray.name} stays on ${callMachine(stray.machine)}: ${why}`, {
      hint: "the units are still running on their original machine; fix the cause and retry the move",
    });
  const failure = failureOfMove(events, units);
  const unit = failure?.unit ?? stray.name;
  const lines = [
    `unit ${unit} failed to start on ${callMachine(machine)} and is now on ${callMachine(stray.machine)}`,
    ...(failure ? [failure.why, ...(await journalTailOf(session, unit, machine.id))] : []),
  ];
  const hint = `to see its log, run flotillactl ssh ${machine.address} journalctl --unit=${unit}`;
  throw new FlotillaError("move-failed", lines.join("\n  "), { hint });
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit name")
    .argument(
      "[machine]",
      "target machine: name, address, ID or ID prefix (default: chosen by the scheduler)",
    )
    .addOption(dataLossOption())
    .option("--json", "print the target machine and the moved units as JSON")
    .addHelpText(
      "after",
      `
Copies the unit files to the target machine, stops the group, unmounts its
file systems, and starts it on the target. If the target is not eligible,
nothing is stopped, and the error names the constraint.

The command returns when the units have been active and healthy for one second.
If they fail to start, they are moved back once, and the command fails. You can
also use move to put units on one machine before you add a dependency between
them.`,
    );
  addWaitOptions(command).action(move);
}

/** Warns of the directories that planned moves do not take along. A member of an older version names none. */
export function tellLeftBehind(leftBehind: readonly LeftBehind[] = []): void {
  for (const { unit, directory, description = directory, machine } of leftBehind)
    tell(`Warning: when ${unit} moves, ${description} is left behind on ${callMachine(machine)}`);
}
