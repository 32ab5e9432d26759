// The cluster accepts a request before it has any effect. An action of the web UI therefore waits for its outcome, and
// judges that by the same rules as the commands.

import type { AnswerOf } from "../api/client/client.ts";
import { isPresumedReachable } from "../api/contract/machine-problems.ts";
import { describeReason, runProblem } from "../api/contract/run-problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { expectInForce } from "../cli/units/request.ts";
import { type Goal, judge, type Progress, trackProgress } from "../cli/units/verdict.ts";
import { get, type Live, pause } from "./requests.ts";

const POLL_MS = 250;
const LIMIT_MS = 300_000;

async function until<Result>(check: () => Promise<Result | undefined>): Promise<Result> {
  for (const endMs = performance.now() + LIMIT_MS; performance.now() < endMs; await pause(POLL_MS)) {
    const result = await check();
    if (result !== undefined) return result;
  }

  throw new Error("The operation has not finished, and continues in the background");
}

const readAfterRequest = <Answer>(path: string): Promise<Answer> =>
  get<Answer>(path).catch((error: Error) => {
    throw new Error(`The request was accepted, but its outcome is unknown: ${error.message}`);
  });

function describeMiss(unit: UnitView, goal: Goal): string {
  const { summary = `is not ${goal}`, detail = unit.reasons.map(describeReason).join("; ") } =
    runProblem(unit) ?? {};
  return `${unit.name} ${summary}${detail && `: ${detail}`}. The request stays in force`;
}

/** Resolves with the units once all have reached the goal, and rejects with the reason if one cannot. */
export function untilReached(live: Live, names: readonly string[], goal: Goal): Promise<readonly UnitView[]> {
  const progress = new Map<string, Progress>();

  return until(async () => {
    // The stream may not have the effects of the request yet.
    const { units } = await readAfterRequest<AnswerOf<"GET /v1/units">>(
      `/v1/units?names=${encodeURIComponent(names.join(","))}`,
    );
    expectInForce({ names, goal }, units);

    const reachable = [...live.cluster.machines.values()].filter(isPresumedReachable).map(({ id }) => id);
    for (const unit of units) {
      const verdict = judge({ ...unit, undone: undefined }, goal, reachable);
      const now = trackProgress(progress.get(unit.name), unit, verdict, performance.now());
      if (now.leftMs <= 0 && verdict.kind !== "reached") throw new Error(describeMiss(unit, goal));

      progress.set(unit.name, now);
    }

    return [...progress.values()].every(({ leftMs }) => leftMs <= 0) ? units : undefined;
  });
}

export const untilDrained = (id: string): Promise<true> =>
  until(async () => {
    const { machines } = await readAfterRequest<AnswerOf<"GET /v1/machines">>("/v1/machines");
    const drain = machines.find((machine) => machine.id === id)?.drain;
    if (!drain) throw new Error("Another command has ended the drain");

    const [stuck] = drain.stuck;
    if (drain.moving !== null) return undefined;
    if (stuck) throw new Error(`The drain continues, but ${stuck.unit} cannot move yet: ${stuck.reason}`);

    return drain.left === 0 || undefined;
  });
