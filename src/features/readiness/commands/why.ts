// `flotillactl why` explains in sentences what state a unit is in, why it is on its machine, and why others cannot run
// it. This file gathers the facts, and explanation.ts has the sentences.

import type { Command } from "commander";
import { runProblem } from "../../../api/contract/run-problem.ts";
import { isRunning } from "../../../api/contract/unit-status.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { output, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { awaitsCheck, runCheck } from "../../../cli/units/checks.ts";
import { selectUnit, shortUnitName } from "../../../cli/units/selection.ts";
import { describeError } from "../../../util/error.ts";
import { otherMembersOf } from "../../containers/commands/compose-project.ts";
import { isProject } from "../../containers/decisions/project-units.ts";
import { lastOutputOf } from "../../diagnosis/commands/log-reader.ts";
import {
  countStates,
  countsForProject,
  isFailing,
  mainObservation,
  stateOf,
} from "../../diagnosis/commands/service-state.ts";
import { killProblem } from "../../memory/routes/problems.ts";
import {
  type CheckedAnswer,
  explain,
  explainCause,
  explainDetails,
  explainState,
  suggest,
} from "./explanation.ts";
import { shortName } from "./reasons.ts";

/** The answer about a unit, with its last lines if it fails. */
type Finding = CheckedAnswer & { readonly log: readonly string[] };

async function examine(session: Session, name: string): Promise<Finding> {
  const answer = await session.client.call("GET /v1/units/:name/why", { path: { name } });
  const check = awaitsCheck(answer.unit) ? (await runCheck(session.client, name))?.failure : undefined;
  const seen = mainObservation(answer.unit);
  if (!seen || !isFailing(answer.unit)) return { ...answer, check, log: [] };

  const log = await lastOutputOf(session, name, seen.machine.id).catch((error) => {
    if (session.signal.aborted) throw error;
    tell(`Warning: cannot read the log of ${name}: ${describeError(error)}`);
    return [];
  });

  return { ...answer, check, log };
}

async function why(given: string, { json }: { readonly json?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { client, clock } = session;
  const unit = await selectUnit(client, given, { withDestroyed: true });
  const own = await examine(session, unit.name);

  if (!isProject(unit)) return output({ json }, own, () => explain(own, own.log, clock.wall()));

  const members: Finding[] = [];

  for (const member of await otherMembersOf(client, [unit])) {
    if (countsForProject(member)) members.push(await examine(session, member.name));
  }

  output({ json }, { ...own, members }, () => explainProject(own, members, clock.wall()));
}

/** The state of each container, the reasons for those in trouble, and then the place and the data of the project. */
function explainProject(own: Finding, members: readonly Finding[], nowMs: number): string[] {
  const isUp = own.unit.observed.some(isRunning);
  const failing = members.filter(({ unit }) => isFailing(unit));

  // While the project's own unit is down, its reason is that of all containers.
  const troubled = members.filter(
    ({ unit, check }) =>
      !isFailing(unit) &&
      (check ?? unit.undone ?? killProblem(unit, nowMs) ?? (isUp && (unit.pending ?? runProblem(unit)))),
  );

  const project = shortUnitName(own.unit.name);
  return [
    `Project ${project}: ${countStates(members.map(({ unit }) => unit))}.`,
    ...members.map((one) => {
      const { name, machine } = one.unit;
      return `  ${shortUnitName(name)}: ${stateOf(one.unit)}${machine ? ` on ${shortName(machine)}` : ""}`;
    }),
    suggest(`ps ${project}`),
    ...[...failing, ...troubled].flatMap((one) => ["", ...explainCause(one, one.log, nowMs)]),
    "",
    ...(isUp && own.unit.machine
      ? [`The project is placed on ${callMachine(own.unit.machine)}.`]
      : explainState(own, nowMs)),
    ...explainDetails(own, own.log, nowMs),
  ];
}

function defineWhy(command: Command): void {
  command
    .argument("<unit>", "unit, Compose project, or a quoted glob pattern that matches one unit")
    .option("--json", "print the result as JSON")
    .action(why);
}

export const define = { why: defineWhy };
