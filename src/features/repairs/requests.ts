// Serves the two requests around a user's command on a stopped or crashing service. The first reserves the service, so
// that it cannot start or move. The second saves what the command wrote, and releases the service.

import { untilObserved } from "../../core/leader/first-observation.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { awaitChange } from "../../core/leader/watchers.ts";
import { FlotillaError } from "../../util/error.ts";
import { beginCommand, needsRepair, unpreparedUnit } from "./decisions/hooks.ts";
import { outcomeKey } from "./state.ts";

/** How long each step of a request waits for a change. */
const WAIT_MS = 20_000;

interface Request {
  readonly unit: string;
  readonly id: string;
  readonly signal: AbortSignal;
}

const beginKey = (id: string): string => `repair-begin/${id}`;

/**
 * Begins a repair if the service needs one. The client repeats the request while it is `preparing`.
 * @throws FlotillaError `repair-under-way`, `repair-failed`, `units-moving`, `rollout-under-way`
 */
export async function beginRepair(
  leader: Leader,
  { unit, id, signal }: Request,
): Promise<"unneeded" | "preparing" | "ready"> {
  const { view, clock, watchers, situation } = leader;
  const { repairs, answers, placements } = view.state;

  const until = async <T>(check: () => T | undefined): Promise<T | undefined> => {
    // The passing of time can also change the answer.
    for (const endMs = clock.now() + WAIT_MS; ;) {
      const found = await awaitChange({ clock, watchers, signal }, view.catalog.group(unit), 500, check);
      if (found !== undefined || clock.now() >= endMs) return found;
    }
  };

  await untilObserved(leader);
  const earlier = answers.get(beginKey(id));
  if (earlier) {
    resultOf(earlier);
  } else {
    const placement = (await until(() => needsRepair(situation(), unit))) && placements.get(unit);
    if (!placement) return "unneeded";

    signal.throwIfAborted();
    resultOf(await leader.propose(beginCommand(view, placement, id), beginKey(id)));
  }

  await until(() => unpreparedUnit(situation(), unit) === undefined || undefined);
  const unprepared = unpreparedUnit(situation(), unit);
  const problem =
    repairs.get(unit)?.id === id && repairs.get(unit)?.phase === "running"
      ? unprepared && leader.controllers.get(view.homeOf(unit) ?? "")?.unitProblem(unprepared)
      : "it was stopped, or has left its machine";
  if (problem) {
    throw new FlotillaError("repair-failed", `cannot prepare ${unit} for the command: ${problem}`, {
      hint: `run flotillactl why ${unprepared ?? unit} for details`,
    });
  }

  leader.repairs.keepAlive(unit, id);
  return unprepared === undefined ? "ready" : "preparing";
}

/** Ends a repair, and returns why writes were not saved. Null: they are still being saved. */
export async function endRepair(leader: Leader, { unit, id, signal }: Request): Promise<string[] | null> {
  const { clock, watchers } = leader;
  const { repairs, answers } = leader.view.state;
  const isOver = (): true | undefined => repairs.get(unit)?.id !== id || undefined;

  if (!isOver() && repairs.get(unit)?.phase === "running") {
    resultOf(await leader.propose({ kind: "repair-save", unit, id }));
  }

  if (!(await awaitChange({ clock, watchers, signal }, [unit], WAIT_MS, isOver))) return null;
  const outcome = answers.get(outcomeKey(id));
  return outcome ? (resultOf(outcome) as string[]) : [`${unit} has left its machine`];
}
