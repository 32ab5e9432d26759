// The cluster accepts a request at once, but a command such as `start` should end only when the result is known. This
// file polls the units until each has reached its goal or cannot reach it. A crashing service is active for a moment,
// so a verdict counts only once it has lasted. verdict.ts gives the verdicts, and failures.ts explains those that are
// bad.

import { isPresumedReachable } from "../../api/contract/machine-problems.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { sleep } from "../../util/clock.ts";
import { showProgress } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { createAwaitedUnitNotes } from "./awaited-units.ts";
import { awaitsCheck, type CheckReporter, createCheckReporter } from "./checks.ts";
import { throwOnFailures } from "./failures.ts";
import { expectInForce, type UnitRequest } from "./request.ts";
import { createSlowStartNotes } from "./slow-starts.ts";
import { type Goal, judge, type Progress, trackProgress, type Verdict, waiting } from "./verdict.ts";

export interface Wait extends UnitRequest {
  readonly goal: Goal;
  readonly timeoutMs: number;
  /** Keeps waiting for units that no machine can take now, or that wait for a person. */
  readonly isPatient: boolean;
  /** The units whose definitions this command has submitted. A rollback of any other unit is from an earlier command. */
  readonly revised?: readonly string[];
  onReached?(name: string, unit: UnitView | undefined): void;
}

/** A unit that did not reach the goal: it failed, no machine can take it, or the time is over. */
export interface UnitFailure {
  readonly name: string;
  readonly unit: UnitView | undefined;
  readonly goal: Goal;
  readonly verdict: Exclude<Verdict, { kind: "reached" }>;
  readonly isLate: boolean;
}

/** One long poll; the server allows 30 s. */
const maxPollMs = 25_000;

/** Pause between two polls. Without it, a thousand starting units would cause a thousand answers with a thousand units each. */
const pauseMs = (units: number): number => Math.max(10, Math.min(500, units));

/**
 * Waits until every unit has reached the goal or cannot reach it. Returns the latter. Shows progress on a terminal.
 * @throws FlotillaError `request-superseded`, also for a unit that had reached the goal
 */
export function waitForUnits(session: Session, wait: Wait): Promise<UnitFailure[]> {
  const checks = createCheckReporter(session.client);
  return pollUnits(session, wait, checks).finally(() => checks.watch([]));
}

async function pollUnits(session: Session, wait: Wait, checks: CheckReporter): Promise<UnitFailure[]> {
  const { client, clock } = session;
  const deadlineMs = clock.now() + wait.timeoutMs;
  const failures: UnitFailure[] = [];
  const progress = new Map<string, Progress>();
  const noteSlowStart = createSlowStartNotes();
  const noteAwaitedUnit = createAwaitedUnitNotes(wait.names);
  const open = new Set(wait.names);
  const revised = new Set(wait.revised);

  const withoutOldRollback = (unit: UnitView): UnitView =>
    revised.has(unit.name) ? unit : { ...unit, undone: undefined };

  let after: number | undefined;
  let pollMs = 0;
  let ttlMs: number | undefined;

  /** With a long lease, the leader allows a machine more time to reconnect. */
  const allowReconnection = async (verdict: Verdict): Promise<Verdict> => {
    if (verdict.kind !== "unplaced" || verdict.afterMs === 0) return verdict;
    ttlMs ??= (await client.call("GET /v1/lease")).ttlMs;
    return { ...verdict, afterMs: Math.max(verdict.afterMs, ttlMs) };
  };

  while (open.size > 0) {
    const answer = await client.units({ names: wait.names, after, waitSeconds: pollMs / 1000 });
    expectInForce(wait, answer.units);

    const byName = new Map(answer.units.map((unit) => [unit.name, withoutOldRollback(unit)]));
    const machines = answer.units.some((unit) => unit.isGlobal) ? await reachableMachines(session) : [];
    const nowMs = clock.now();

    after = answer.revision;
    pollMs = Math.max(0, Math.min(maxPollMs, deadlineMs - nowMs));

    for (const name of open) {
      const unit = byName.get(name);
      if (unit && wait.goal === "launched") {
        noteSlowStart(unit, nowMs);
        noteAwaitedUnit(unit);
      }

      const verdict = orBlocked(unit, judge(unit, wait.goal, machines), failures);
      const isLate = nowMs >= deadlineMs;
      const isStuck = ["unplaced", "lacking", "unadopted"].includes(verdict.kind);
      const counted = isStuck && wait.isPatient ? waiting : await allowReconnection(verdict);
      const now = trackProgress(progress.get(name), unit, counted, nowMs);

      progress.set(name, now);

      // The timeout does not shorten the time for which a success must last.
      if (now.leftMs > 0 && (!isLate || verdict.kind === "reached")) {
        pollMs = Math.min(pollMs, now.leftMs);
        continue;
      }

      open.delete(name);
      if (verdict.kind === "reached") {
        wait.onReached?.(name, unit);
      } else {
        failures.push({ name, unit, goal: wait.goal, verdict, isLate: now.leftMs > 0 });

        // Others may wait for this one.
        pollMs = 0;
      }
    }

    if (wait.goal === "launched") {
      checks.watch(
        answer.units.filter((unit) => open.has(unit.name) && awaitsCheck(unit)).map(({ name }) => name),
      );
    }

    showProgress(describeProgress([...open].map((name) => byName.get(name))));
    if (open.size > 0) await sleep(clock, pauseMs(wait.names.length));
  }

  showProgress(undefined);
  return failures;
}

/** A unit that waits for its turn after one that has failed would wait until the timeout. */
function orBlocked(unit: UnitView | undefined, verdict: Verdict, failures: readonly UnitFailure[]): Verdict {
  const isCause = ({ name, verdict: { kind }, isLate }: UnitFailure): boolean =>
    !isLate && (kind === "failed" || kind === "lacking") && unit?.startsAfter === name;

  return verdict.kind === "waiting" && failures.some(isCause) ? { kind: "lacking", afterMs: 0 } : verdict;
}

/** Like waitForUnits, but throws an error about the units that do not reach the goal. */
export async function expectGoal(session: Session, wait: Wait): Promise<void> {
  await throwOnFailures(session, await waitForUnits(session, wait), wait.timeoutMs);
}

/** Waits for the launched units that appear to be failing, and returns those that do not recover. */
export async function failuresAmong(
  session: Session,
  candidates: readonly string[],
  isSuspect: (unit: UnitView) => boolean,
  timeoutMs: number,
): Promise<UnitFailure[]> {
  if (candidates.length === 0) return [];

  const { units } = await session.client.units({ names: candidates });
  const names = units.filter(isSuspect).map(({ name }) => name);
  const wait = { names, goal: "launched", timeoutMs, isPatient: false } as const;
  return waitForUnits(session, { ...wait, revised: names });
}

async function reachableMachines({ client }: Session): Promise<string[]> {
  const { machines } = await client.machines();
  return machines.filter(isPresumedReachable).map((machine) => machine.id);
}

function describeProgress(units: readonly (UnitView | undefined)[]): string | undefined {
  // The others often wait for this one.
  const first = units.find((unit) => unit && awaitsCheck(unit)) ?? units[0];
  if (first === undefined) return undefined;

  const others = units.length > 1 ? ` and ${units.length - 1} more` : "";
  const why = first.health?.isStarting
    ? `still starting: ${first.health.reason}`
    : ((awaitsCheck(first) ? first.health?.reason : null) ?? first.pending);
  return `waiting for ${first.name}${others}${why === null ? "" : `: ${why}`}`;
}
