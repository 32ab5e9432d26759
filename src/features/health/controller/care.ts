import type { Command } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { decideDeparture } from "../../../core/leader/decisions/departure.ts";
import { followFailovers } from "../../../core/leader/moves/failovers.ts";
import type { PlannedMoves } from "../../../core/leader/moves/planned-moves.ts";
import { agreeOn, createQueue, type Part } from "../../../core/leader/queue.ts";
import { resultOf } from "../../../core/leader/requests/answer.ts";
import { moveGroup } from "../../../core/leader/requests/move.ts";
import type { Situation } from "../../../core/leader/situation.ts";
import { createCopyPlaces } from "../../datasets/controller/copy-places.ts";
import { createDataWatch } from "../../datasets/controller/newest-data.ts";
import { followVerifications } from "../../datasets/controller/verifications.ts";
import { decideBackup } from "../../datasets/decisions/backup.ts";
import { createReplicaSets } from "../../replica-sets/controller/replica-sets.ts";
import { createCopyWatch } from "../../volumes/controller/copies.ts";
import { createStorageWatch } from "../../volumes/controller/storages.ts";
import { decideDataReturn, decideFailure, decideRemedy, type Treatment } from "../decisions/recovery.ts";
import { createHealthChecks } from "./checks.ts";
import { createRestarts } from "./restarts.ts";
import { createRoles } from "./roles.ts";

export type Care = ReturnType<typeof createCare>;

/** The parts that follow each unit: its failures and health, its backups, its data, and its way off a machine. */
export function createCare(context: LeaderContext, plannedMoves: PlannedMoves) {
  return {
    replicaSets: createReplicaSets(context),
    failures: createTreatments(context, plannedMoves, decideFailure),
    failovers: followFailovers(context, plannedMoves),
    healthChecks: createHealthChecks(context),
    restarts: createRestarts(context),
    remedies: createTreatments(context, plannedMoves, decideRemedy),
    backups: followBackups(context),
    copies: createCopyWatch(context),
    copyPlaces: createCopyPlaces(context),
    roles: createRoles(context),
    departures: followDepartures(context),
    newestData: createDataWatch(context),
    storages: createStorageWatch(context),
    dataReturn: createTreatments(context, plannedMoves, decideDataReturn),
  };
}

function followBackups(context: LeaderContext): Part {
  /** The start of the run that was recorded last, by the unit that saves. */
  const counted = new Map<string, number>();
  const { decide, perform } = agreeOn(context, (now, by) => decideBackup(now, by, counted.get(by)));
  const queue = createQueue<Command>(context, {
    decide,
    perform: async (by, command) => {
      await perform(by, command);
      if (command.kind === "saved") counted.set(by, command.startedAt);
    },
  });
  const verifications = followVerifications(context);
  const saverOf = (unit: string) => context.view.state.backups.get(unit)?.by ?? unit;
  return {
    // Decisions about backups are made for the unit that saves, so a change of the saved unit counts for that one.
    look: (units) => {
      const savers = new Set([...units].flatMap((unit) => [unit, saverOf(unit)]));
      for (const part of [queue, verifications]) part.look(savers);
    },
    end: () => {
      for (const part of [queue, verifications]) part.end();
    },
  };
}

function followDepartures(context: LeaderContext): Part {
  const { decide, perform } = agreeOn(context, decideDeparture);
  const queue = createQueue<Command>(context, {
    decide,
    perform: async (unit, command) => {
      await perform(unit, command);
      if (command.kind !== "stay") return;
      // The units ran there before, so they are started again at once.
      for (const one of command.units) context.controllers.get(command.machine)?.hurry(one);
    },
  });
  return {
    // A unit queue reports a problem just before it notes it, so this waits until then.
    look: (units) => queueMicrotask(() => queue.look(units)),
    end: queue.end,
  };
}

export interface Outlook {
  /** What will be done about the unit, and when. */
  readonly pending: string | undefined;
  /** Why nothing is done about the unit. */
  readonly problem: string | undefined;
}

/** Moves and restarts units, as one decision about failed or unhealthy units says. */
interface Treatments extends Part {
  outlook(unit: string): Outlook;
}

export function createTreatments(
  context: LeaderContext,
  plannedMoves: PlannedMoves,
  decide: (now: Situation, unit: string) => Treatment,
): Treatments {
  const agree = async (command: Parameters<LeaderContext["propose"]>[0]): Promise<unknown> =>
    resultOf(await context.propose(command));
  const queue = createQueue(context, {
    decide: (unit) => decide(context.situation(), unit),
    perform: async (unit, task) => {
      if (task.do === "agree") return void (await agree(task.command));
      const { to, reason } = task;
      await moveGroup(plannedMoves, { unit, to, reason, isJudged: false }, agree);
    },
    onProblem: (unit) => context.observed([unit]),
  });
  return {
    look: queue.look,
    end: queue.end,
    outlook: (unit) => {
      const { task, againMs, note } = decide(context.situation(), unit);
      const problem = task !== undefined || againMs !== undefined ? queue.problem(unit) : note;
      return { problem, pending: problem === undefined ? note : undefined };
    },
  };
}
