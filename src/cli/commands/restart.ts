// `flotillactl restart` asks the cluster to restart units, and waits until they are active again.

import type { Command } from "commander";
import type { UnitView } from "../../api/contract/unit.ts";
import { isLaunched } from "../../api/contract/unit-status.ts";
import { isProjectService, restartsWithProject } from "../../features/containers/decisions/project-units.ts";
import { completeRollout } from "../../features/rollouts/commands/follow.ts";
import { addWaitOptions, isPatient, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { tellOnInterrupt } from "../exit.ts";
import { callOnTerminal } from "../machines/names.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import type { Definitions } from "../units/request.ts";
import { expandProjects, selectUnits } from "../units/selection.ts";
import { expectGoal } from "../units/wait.ts";

/** Of a project: its containers, and whatever else of it is stopped. */
async function selectRestarted(
  { client }: Session,
  given: readonly string[],
  isRolling: boolean,
): Promise<UnitView[]> {
  const isWanted = (unit: UnitView): boolean =>
    // The restart of the project's own unit includes its group, so a rollout needs further steps only for replicas.
    isRolling
      ? isProjectService(unit) && unit.desired === "launched" && unit.name.includes("@")
      : restartsWithProject(unit);

  return selectUnits(client, await expandProjects(client, given, isWanted));
}

interface Options extends WaitOptions {
  readonly rolling?: boolean;
}

async function restart(given: readonly string[], options: Options, command: Command): Promise<void> {
  const names = await restartUnits(await openSession(command), given, options);
  if (options.block) tell(`Successfully restarted units [${names.join(" ")}].`);
}

/** Returns the names of the restarted units. */
export async function restartUnits(
  session: Session,
  given: readonly string[],
  options: Options,
): Promise<string[]> {
  const units = await selectRestarted(session, given, options.rolling ?? false);
  const names = units.map(({ name }) => name);
  const asked = `the restart of ${names.join(", ")} may already have been requested`;

  if (options.rolling) {
    const { rollout } = await tellOnInterrupt(
      asked,
      session.client.call("POST /v1/rollouts", { body: { restart: names } }),
    );

    const launched = units.filter(isLaunched).map(({ name }) => name);
    if (options.block) await completeRollout(session, rollout, timeoutMsOf(options), launched);
  } else {
    await tellOnInterrupt(asked, session.client.restart({ names }));
  }

  await followRestart(session, "restart", units, options);
  return names;
}

/** Waits until the units that this command restarts are active again. */
export async function followRestart(
  session: Session,
  verb: string,
  units: readonly UnitView[],
  options: WaitOptions,
  definitions?: Definitions,
): Promise<void> {
  for (const { name, isGlobal } of units) {
    if (isGlobal) print(`Triggered global unit ${name} ${verb}`);
    else if (!options.block) print(`Triggered unit ${name} ${verb}`);
  }

  if (!options.block) return;

  const names = units.map(({ name }) => name);
  const timeoutMs = timeoutMsOf(options);
  const waiting = expectGoal(session, {
    names,
    revised: names,
    definitions,
    goal: "launched" as const,
    timeoutMs,
    isPatient: isPatient(options),
    onReached: (name, unit) => {
      if (unit?.machine) print(`Unit ${name} launched on ${callOnTerminal(unit.machine)}`);
    },
  });

  await tellOnInterrupt(`the ${verb} of ${names.join(", ")} continues in the background`, waiting);
}

export function define(command: Command): void {
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .addHelpText(
      "after",
      `
Units that systemd stops along with the named units are also restarted. A unit
that is only loaded is started.`,
    );

  addWaitOptions(command)
    .option("--rolling", "restart one unit or machine at a time, and stop at the first failure")
    .action(restart);
}
