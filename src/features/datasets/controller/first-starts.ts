// Before a service with local data is placed for the first time, the leader asks every machine whether it has files of
// that service. If one has, the dataset is recorded there, and the service starts with it. A submission asks the same
// questions, so that `apply` is refused before it changes anything. ../decisions/first-start.ts has the rules.

import { isDeepStrictEqual } from "node:util";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Controller } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue } from "../../../core/leader/queue.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import {
  decideFirstStart,
  questionsOf,
  type Search,
  type Searched,
  searchFor,
} from "../decisions/first-start.ts";
import { askEveryMachine } from "./storage-questions.ts";

/** The user may remove the wrong files instead of choosing a machine. */
const CONFLICT_POLL_MS = 10_000;

interface Findings {
  hasFiles(machine: string, question: string): boolean;
  /** The machines that have not answered. */
  readonly silent: readonly MachineRecord[];
}

export async function findFiles(leader: Leader, searches: readonly Search[]): Promise<Findings> {
  const questions = [...new Set(searches.flatMap(questionsOf))];
  const answers = await askEveryMachine(leader, questions);
  return {
    hasFiles: (machine, question) => answers.get(machine)?.get(question) === "present",
    silent: [...leader.view.state.machines.values()].filter(({ id }) => !answers.has(id)),
  };
}

export function followFirstStarts(leader: Leader): Controller {
  const { view, clock } = leader;
  const firstStarts = new Map<string, Searched>();
  view.firstStarts = firstStarts;

  /** When the machines are to be asked about each waiting service. */
  const dueAtMs = new Map<string, number>();
  const searchOf = (unit: string): Search | undefined => {
    const search = searchFor(view, unit);
    return search && isWanted(view, unit) ? search : undefined;
  };

  const settle = async (search: Search, { hasFiles }: Findings): Promise<void> => {
    const { unit } = search;

    // The definition may have changed while the machines answered.
    if (!isDeepStrictEqual(searchOf(unit), search)) return;

    const found = decideFirstStart(view, search, hasFiles);
    const answer =
      found.machine && (await leader.propose({ kind: "import-dataset", unit, machine: found.machine }));
    const conflict =
      answer && !answer.ok
        ? { message: answer.message, hint: `run flotillactl data list ${unit}` }
        : found.conflict;

    firstStarts.set(unit, { search, conflict });
    if (conflict) dueAtMs.set(unit, clock.now() + CONFLICT_POLL_MS);
    else dueAtMs.delete(unit);

    leader.placer.consider([unit], false);
  };

  /** The queue has a single key, because the files that one instance gets are no longer there for the next. */
  const queue = createQueue<readonly Search[]>(leader, {
    decide: () => {
      for (const unit of dueAtMs.keys()) if (!searchOf(unit)) dueAtMs.delete(unit);

      const due = [...dueAtMs].flatMap(([unit, atMs]) => (atMs <= clock.now() && searchOf(unit)) || []);
      if (due.length > 0) return { task: due };
      return dueAtMs.size > 0 ? { againMs: Math.min(...dueAtMs.values()) - clock.now() } : {};
    },
    perform: async (_, searches) => {
      const findings = await findFiles(leader, searches);
      for (const search of searches) await settle(search, findings);
    },
  });

  return {
    look: (changed) => {
      // A unit also becomes wanted through another one of its group.
      for (const unit of [...new Set([...changed].map(view.catalog.group))].flat()) {
        const search = searchOf(unit);
        if (!isDeepStrictEqual(firstStarts.get(unit)?.search, search)) firstStarts.delete(unit);
        if (search && !firstStarts.has(unit)) dueAtMs.set(unit, 0);
      }

      // The queue must not run while a log entry is being applied.
      if (dueAtMs.size > 0) queueMicrotask(() => queue.look(["first-starts"]));
    },
    end: queue.end,
  };
}
