// `flotillactl move` asks the leader to move a unit's group. The preparation may take long and stops nothing, so the
// command shows its progress and cancels it on Ctrl-C. Once the move is committed, the command waits until the units
// run on the target.

import type { Command } from "commander";
import type { BodyOf } from "../../api/client/client.ts";
import type { MoveAnswer, MoveProgress, UnitView } from "../../api/contract/unit.ts";
import { failureOfMove, whyMoveCancelled } from "../../core/cluster/placement-history.ts";
import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { withoutDerived } from "../../features/datasets/options/data.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  addWaitOptions,
  type DataLossOptions,
  dataLossOption,
  isPatient,
  timeoutMsOf,
  type WaitOptions,
} from "../arguments/change-options.ts";
import { tellIfUnfinished, tellOnInterrupt } from "../exit.ts";
import { askForMachine, callMachine } from "../machines/names.ts";
import { logProgress, print, printJson, showProgress, tell } from "../output/terminal.ts";
import { openSession, type Session, uninterruptible } from "../session.ts";
import { journalTailOf } from "../units/failures.ts";
import { tellingOtherStops } from "../units/other-stops.ts";
import { superseded } from "../units/request.ts";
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
  const answer = await moveUnit(await openSession(command), argument, machine, options);
  if (options.json)
    printJson({ machine: answer.machine, units: answer.units, leftBehind: answer.leftBehind });
}

export async function moveUnit(
  session: Session,
  argument: string,
  machine: string | undefined,
  options: Options,
): Promise<MoveAnswer> {
  const { client } = session;
  const { name } = await selectUnit(client, argument);
  const target = machine === undefined ? undefined : await askForMachine(client, machine);
  const body = { name, machine: target?.id, acceptDataLoss: options.acceptDataLoss };

  const answer = await tellingOtherStops(client, async () => {
    const begun = await requestMove(session, body, options);

    if (options.block && begun.units.length > 0) {
      await tellIfUnfinished(
        `the move of ${name} continues in the background`,
        arrive(session, begun, timeoutMsOf(options)),
      );
    }

    return begun;
  });

  if (options.json) return answer;

  const { units } = answer;
  const where = callMachine(answer.machine);
  if (units.length === 0) print(`Unit ${name} is already on ${where}`);

  for (const unit of withoutDerived(units)) {
    print(options.block ? `Unit ${unit} moved to ${where}` : `Triggered unit ${unit} move to ${where}`);
  }

  return answer;
}

/** A short --timeout leaves the preparation as much time as any other request has, in milliseconds. */
const PREPARATION_MS_MIN = 30_000;

/** Shows the preparation of a move until it is committed. After Ctrl-C or an explicit timeout, cancels the move. */
export async function requestMove(
  session: Session,
  body: BodyOf<"POST /v1/move">,
  options: Omit<WaitOptions, "block">,
): Promise<MoveAnswer> {
  const { client, clock, signal } = session;
  const request = { body, key: crypto.randomUUID() };
  const subject = `the move of ${body.name}`;

  const limitMs = isPatient(options)
    ? Math.max(PREPARATION_MS_MIN, timeoutMsOf(options))
    : Number.POSITIVE_INFINITY;

  const deadlineMs = clock.now() + limitMs;

  const poll = (): Promise<MoveAnswer | MoveProgress> =>
    client.call("POST /v1/move", { ...request, prefer: "respond-async", serverWaitMs: 1_000 });

  logProgress();
  showProgress(`preparing the target machine for ${body.name}`);

  // Only a leader that has reported progress is known to understand a cancellation.
  let answer = await tellOnInterrupt(`${subject} may already have been requested`, poll());
  try {
    while ("step" in answer && clock.now() < deadlineMs) {
      showProgress(`moving ${body.name}: ${answer.step}`);
      answer = await poll();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }

  if (!("step" in answer)) return answer;

  try {
    return await uninterruptible(session).client.call("POST /v1/move", { ...request, prefer: "cancel" });
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "request-cancelled") throw error;

    const outcome = `${subject} was cancelled, and nothing was stopped`;
    if (signal.aborted) throw new FlotillaError("interrupted", `interrupted: ${outcome}`);

    throw new FlotillaError("timed-out", `timed out after ${limitMs / 1000} s (${answer.step}); ${outcome}`, {
      hint: "repeat the command without --timeout",
    });
  }
}

/** Waits until every unit has its desired state. Throws if one of them ends up on another machine. */
export async function arrive(
  session: Session,
  { machine, units, failing = [] }: MoveAnswer,
  timeoutMs: number,
): Promise<void> {
  const strays: UnitView[] = [];
  const known = await knownUnits(
    session.client,
    units.filter((unit) => !failing.includes(unit)),
  );

  for (const unit of failing) {
    tell(`Warning: ${unit} was failing before the move, so its start is not checked`);
  }

  for (const goal of ["launched", "loaded"] as const) {
    // A completed job does not run again on the target.
    const names = known.filter(
      ({ desired, rests }) => rests !== "done" && (desired === "launched") === (goal === "launched"),
    );
    await expectGoal(session, {
      names: names.map((unit) => unit.name),
      implied: names.filter(({ desired }) => desired === "inactive").map((unit) => unit.name),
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
  const why = whyMoveCancelled(events, units);
  if (why !== undefined) {
    throw new FlotillaError("move-failed", `${stray.name} stays on ${callMachine(stray.machine)}: ${why}`, {
      hint: "the units are still running on their original machine; fix the cause and retry the move",
    });
  }

  const failure = failureOfMove(events, units);
  if (!failure && (await wasMovedAway(session, stray.name, machine.id)))
    throw superseded("moved", stray.name);

  const unit = failure?.unit ?? stray.name;
  const lines = [
    `unit ${unit} failed to start on ${callMachine(machine)} and is now on ${callMachine(stray.machine)}`,
    ...(failure
      ? [
          inTermsOf(
            known.find(({ name }) => name === unit),
            failure.why,
          ),
          ...(await journalTailOf(session, unit, machine.id)),
        ]
      : []),
  ];

  const hint = `to see its log, run flotillactl ssh ${machine.address} journalctl --unit=${unit}`;
  throw new FlotillaError("move-failed", lines.join("\n  "), { hint });
}

async function wasMovedAway({ client }: Session, name: string, from: string): Promise<boolean> {
  const { stays } = await client.call("GET /v1/units/:name/history", { path: { name } });
  const former = stays.at(-2);
  return former?.machine.id === from && former.wasMovedManually === true;
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit name, or the name of a Compose project")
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

If the units fail to start, they are moved back once, and the command fails.
Also use move to put units on one machine before you add a dependency between
them.`,
    );

  addWaitOptions(command).action(move);
}
