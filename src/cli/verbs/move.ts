import type { Command } from "commander";
import type { MoveAnswer, UnitView } from "../../api/contract/contract.ts";
import { failureOfMove, whyTakenBack } from "../../cluster/placement-history.ts";
import { FlotillaError } from "../../error.ts";
import {
  addWaitOptions,
  type DataLossOptions,
  dataLossOption,
  timeoutMsOf,
  type WaitOptions,
} from "../arguments/change-options.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { journalTailOf } from "../journal/journal-tail.ts";
import { askForMachine } from "../machines/find-machine.ts";
import { callMachine } from "../output/machine-name.ts";
import { print, showProgress } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { knownUnits, selectUnit } from "../units/selection.ts";
import { refuseShortfalls } from "../units/shortfall.ts";
import { waitForUnits } from "../units/wait.ts";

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
  const request = client.move({ name, machine: target?.id, acceptDataLoss: options.acceptDataLoss });
  showProgress(`the machine that ${name} moves to is made ready`);
  const answer = await tellOnInterrupt(`move of ${name} may have been asked for`, request);
  if (options.block && answer.units.length > 0)
    await tellOnInterrupt(`move of ${name} goes on`, arrive(session, answer, timeoutMsOf(options)));
  if (options.json) return print(JSON.stringify({ machine: answer.machine, units: answer.units }, null, 2));
  const where = callMachine(answer.machine);
  if (answer.units.length === 0) print(`Unit ${name} is on ${where} already`);
  for (const unit of answer.units)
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
    const shortfalls = await waitForUnits(session, {
      names: names.map((unit) => unit.name),
      goal,
      timeoutMs,
      isPatient: true,
      onReached: (_, unit) => {
        if (unit?.machine && unit.machine.id !== machine.id) strays.push(unit);
      },
    });
    await refuseShortfalls(session, shortfalls, timeoutMs);
  }
  const [stray] = strays;
  if (!stray?.machine) return;
  const { events } = await session.client.events();
  const why = whyTakenBack(events, units);
  if (why !== undefined)
    throw new FlotillaError("move-failed", `${stray.name} stays on ${callMachine(stray.machine)}: ${why}`, {
      hint: "the units run there as before; move them again once that is fixed",
    });
  const failure = failureOfMove(events, units);
  const unit = failure?.unit ?? stray.name;
  const lines = [
    `unit ${unit} did not become active on ${callMachine(machine)}, and is on ${callMachine(stray.machine)}`,
    ...(failure ? [failure.why, ...(await journalTailOf(session, unit, machine.id))] : []),
  ];
  const hint = `flotillactl ssh ${machine.address} journalctl --unit=${unit} says what happened there`;
  throw new FlotillaError("move-failed", lines.join("\n  "), { hint });
}

export function define(command: Command): void {
  command
    .argument("<unit>", "name of a unit")
    .argument("[machine]", "name, address, id or the beginning of one; left out: another one is chosen")
    .addOption(dataLossOption())
    .option("--json", "print one JSON object: the machine, and the units that moved")
    .addHelpText(
      "after",
      "\nThe machine gets the files first; then the units are stopped, their mounts unmounted, and both started\n" +
        "there. If the machine refuses, nothing is stopped, and the error names the constraint. Returns when they\n" +
        "have been active there for a second. Units that do not become active there go back to where they ran, once,\n" +
        "and the command fails. Also brings units together that are to be tied to each other.",
    );
  addWaitOptions(command).action(move);
}
