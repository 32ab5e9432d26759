// Before a service with local data is placed for the first time, the leader asks every machine whether it has files of
// that service. If one has, the dataset is recorded there, and the service starts with it. A submission asks the same
// questions, so that `apply` is refused before it changes anything. ../decisions/first-start.ts has the rules.

import { isDeepStrictEqual } from "node:util";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { Controller } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue } from "../../../core/leader/queue.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import {
  decideFirstStart,
  type Findings,
  questionsOf,
  type Search,
  type Searched,
  searchFor,
} from "../decisions/first-start.ts";
import { askEveryMachine } from "./storage-questions.ts";

/** The user may remove the wrong files instead of choosing a machine, and a busy machine may answer later. */
const POLL_MS = 10_000;

export async function findFiles(leader: Leader, searches: readonly Search[]): Promise<Findings> {
  const questions = [...new Set(searches.flatMap(questionsOf))];
  const answers = await askEveryMachine(leader, questions);
  return {
    hasFiles: (machine, question) => answers.get(machine)?.get(question) === "present",
    silentOn: (search) =>
      [...leader.view.state.machines.values()].filter(
        ({ id }) =>
          !answers.has(id) || questionsOf(search).some((one) => answers.get(id)?.get(one) === "unknown"),
      ),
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

  const conclude = async (search: Search, findings: Findings): Promise<Searched> => {
    const { unit } = search;

    // The machine that is too busy to answer may well be the one that has been running the service.
    const awaited = findings.silentOn(search).find(({ status }) => status === "up");
    if (awaited) return { search, awaited };

    const found = decideFirstStart(view, search, findings);
    if (search.directories.length === 0) return { search, machine: found.machine };

    const answer =
      found.machine && (await leader.propose({ kind: "import-dataset", unit, machine: found.machine }));
    const conflict =
      answer && !answer.ok
        ? { message: answer.message, hint: `run flotillactl data list ${unit}` }
        : found.conflict;

    return { search, conflict };
  };

  const seenRecords = new WeakSet<UnitRecord>();

  /** A unit also becomes wanted through the record of another one of its group. Most changes are only reports of its state. */
  const affectedBy = (unit: string): readonly string[] => {
    const record = view.state.units.get(unit);
    if (!record || seenRecords.has(record)) return [unit];

    seenRecords.add(record);
    return view.catalog.group(unit);
  };

  const settle = async (search: Search, findings: Findings): Promise<void> => {
    const { unit } = search;

    // The definition may have changed while the machines answered.
    if (!isDeepStrictEqual(searchOf(unit), search)) return;

    const searched = await conclude(search, findings);
    firstStarts.set(unit, searched);
    if (searched.conflict || searched.awaited) dueAtMs.set(unit, clock.now() + POLL_MS);
    else dueAtMs.delete(unit);

    leader.placer.consider([unit], false);
  };

  /** The queue has a single key, because the files that one instance gets are no longer there for the next. */
  const queue = createQueue<readonly Search[]>(leader, {
    decide: () => {
      for (const unit of dueAtMs.keys()) if (!searchOf(unit)) dueAtMs.delete(unit);

      const due = [...dueAtMs]
        .sort(([, a], [, b]) => a - b)
        .flatMap(([unit, atMs]) => (atMs <= clock.now() && searchOf(unit)) || []);

      // A search is repeated alone, so that a directory on a hanging mount holds up no other service.
      const fresh = due.filter(({ unit }) => !firstStarts.has(unit));
      if (due.length > 0) return { task: fresh.length > 0 ? fresh : due.slice(0, 1) };
      return dueAtMs.size > 0 ? { againMs: Math.min(...dueAtMs.values()) - clock.now() } : {};
    },
    perform: async (_, searches) => {
      const findings = await findFiles(leader, searches);
      for (const search of searches) await settle(search, findings);
    },
  });

  return {
    look: (changed) => {
      for (const unit of [...new Set([...changed].map(affectedBy))].flat()) {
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
