// A service stays with its state once the cluster has recorded where that is. newest-data.ts does so when it sees the
// service running. This file covers those that it never sees: a job, a service that was already stopped when its
// directory became known, and one whose machine fell silent just after the start.

import type { Placement } from "../../../core/cluster/state.ts";
import type { Controller } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue } from "../../../core/leader/queue.ts";
import { hasUnrecordedState, localStateOf } from "../decisions/data-loss.ts";
import { isInspectable } from "../decisions/first-start.ts";
import { newestDataCommand } from "../scripts/data-marks.ts";

const RETRY_MS = 5_000;

export function watchLocalState(leader: Leader): Controller {
  const { view, controllers, clock, propose } = leader;
  const { machines, placements, newestData } = view.state;

  /** When each unit that has changed is to be inspected. */
  const dueAtMs = new Map<string, number>();

  /** Undefined if the machine does not answer. A service without files is still free to move, as after a failed first start. */
  const mayHaveFiles = async ({ unit, machine }: Placement): Promise<boolean | undefined> => {
    const paths = localStateOf(view.catalog, unit).map(({ text }) => text);
    if (machines.get(machine)?.status !== "up" || !paths.every(isInspectable)) return true;

    const questions = paths.map((path) => `files ${path}`);
    const inspection = await controllers.get(machine)?.link?.lookAhead([], [], questions);
    const answers = questions.map((question) => inspection?.answers?.get(question));
    return answers.includes(undefined) ? undefined : answers.some((answer) => answer !== "empty");
  };

  const queue = createQueue<Placement>(leader, {
    decide: (unit) => {
      const [placement, atMs] = [placements.get(unit), dueAtMs.get(unit)];
      if (!placement || atMs === undefined || !hasUnrecordedState(view, unit)) {
        dueAtMs.delete(unit);
        return {};
      }

      return atMs > clock.now() ? { againMs: atMs - clock.now() } : { task: placement };
    },
    perform: async (unit, placement) => {
      dueAtMs.delete(unit);
      const hasFiles = await mayHaveFiles(placement);
      if (hasFiles === false) return;

      if (!dueAtMs.has(unit)) dueAtMs.set(unit, clock.now() + RETRY_MS);
      if (hasFiles && !newestData.has(unit)) {
        resultOf(await propose(newestDataCommand(view, placement, "kept", false)));
      }
    },
  });

  return {
    look: (keys, subject) => {
      const isAway = (id: string): boolean => machines.get(id)?.status !== "up";
      const units =
        subject === "units" ? [...keys] : [...keys].filter(isAway).flatMap((id) => [...view.placedOn(id)]);
      for (const unit of units) dueAtMs.set(unit, 0);
      queue.look(units);
    },
    end: queue.end,
  };
}
