import type { LeaderContext } from "./context.ts";
import type { Recovery } from "./decisions/recovery.ts";
import type { Situation } from "./decisions/situation.ts";
import { moveGroup, type PlannedMoves } from "./planned-moves.ts";
import { resultOf } from "./propose.ts";
import { createQueue, type LeaderComponent } from "./queue.ts";

export interface Outlook {
  /** What will be done about the unit, and when. */
  readonly pending: string | undefined;
  /** Why nothing is done about the unit. */
  readonly problem: string | undefined;
}

/** Moves and restarts failed or unhealthy units. */
export interface RecoveryController extends LeaderComponent {
  outlook(unit: string): Outlook;
}

export function createRecoveryController(
  context: LeaderContext,
  plannedMoves: PlannedMoves,
  decide: (now: Situation, unit: string) => Recovery,
): RecoveryController {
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
