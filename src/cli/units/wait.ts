import type { UnitView } from "../../api/contract/unit.ts";
import { sleep } from "../../util/clock.ts";
import { showProgress } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { throwOnFailures } from "./shortfall.ts";
import { type Goal, judge, runsOn, type Verdict } from "./verdict.ts";

export interface Wait {
  readonly names: readonly string[];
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
const pauseMs = (units: number): number => Math.max(10, Math.min(250, units));

/** Waits until every unit has reached the goal or cannot reach it. Returns the latter. Shows progress on a terminal. */
export async function waitForUnits(session: Session, wait: Wait): Promise<UnitFailure[]> {
  const { client, clock } = session;
  const deadlineMs = clock.now() + wait.timeoutMs;
  const shortfalls: UnitFailure[] = [];
  const held = new Map<string, Held>();
  const open = new Set(wait.names);
  const revised = new Set(wait.revised);
  const withoutOldRollback = (unit: UnitView): UnitView =>
    revised.has(unit.name) ? unit : { ...unit, undone: undefined };
  let after: number | undefined;
  let pollMs = 0;

  while (open.size > 0) {
    const answer = await client.units({ names: [...open], after, waitSeconds: pollMs / 1000 });
    const byName = new Map(answer.units.map((unit) => [unit.name, withoutOldRollback(unit)]));
    const machines = answer.units.some((unit) => unit.isGlobal) ? await readyMachines(session) : [];
    const nowMs = clock.now();
    after = answer.revision;
    pollMs = Math.max(0, Math.min(maxPollMs, deadlineMs - nowMs));
    for (const name of open) {
      const unit = byName.get(name);
      const verdict = judge(unit, wait.goal, machines);
      const isLate = nowMs >= deadlineMs;
      const isStuck = ["unplaced", "lacking", "held"].includes(verdict.kind);
      const counted = isStuck && wait.isPatient ? ({ kind: "waiting" } as const) : verdict;
      const now = hold(held.get(name), unit, counted, nowMs);
      held.set(name, now);
      if (now.leftMs > 0 && !isLate) {
        pollMs = Math.min(pollMs, now.leftMs);
        continue;
      }
      open.delete(name);
      if (verdict.kind === "reached") wait.onReached?.(name, unit);
      else shortfalls.push({ name, unit, goal: wait.goal, verdict, isLate: now.leftMs > 0 });
    }
    showProgress(describeProgress([...open].map((name) => byName.get(name))));
    if (open.size > 0) await sleep(clock, pauseMs(open.size));
  }
  showProgress(undefined);
  return shortfalls;
}

/** Like waitForUnits, but throws an error about the units that do not reach the goal. */
export async function expectGoal(session: Session, wait: Wait): Promise<void> {
  await throwOnFailures(session, await waitForUnits(session, wait), wait.timeoutMs);
}

/** Waits for those of these launched units that are suspect now, and returns the ones that fall short. */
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

/** A state, and since when it has held without a break. */
interface Since {
  readonly what: string;
  readonly sinceMs: number;
}

/** How long a unit has been in its state. */
interface Held {
  /** The machine where it runs, even before the verdict is good; otherwise the good verdict. */
  readonly good: Since | undefined;
  /** The bad verdict. It stays while the unit is active for short moments, because a failing unit keeps restarting. */
  readonly bad: Since | undefined;
  /** Time until the verdict counts. */
  readonly leftMs: number;
}

function hold(before: Held | undefined, unit: UnitView | undefined, verdict: Verdict, nowMs: number): Held {
  const since = (last: Since | undefined, what: string): Since =>
    last?.what === what ? last : { what, sinceMs: nowMs };
  const isGood = verdict.kind === "reached" || verdict.kind === "undone";
  const what = runsOn(unit) ?? (isGood ? verdict.kind : undefined);
  const good = what === undefined ? undefined : since(before?.good, what);
  if (verdict.kind === "waiting") return { good, bad: before?.bad, leftMs: Number.POSITIVE_INFINITY };
  const bad = isGood ? before?.bad : since(before?.bad, `${verdict.kind} on ${unit?.machine?.id}`);
  const sinceMs = (isGood ? good : bad)?.sinceMs ?? nowMs;
  return { good, bad, leftMs: sinceMs + verdict.afterMs - nowMs };
}

async function readyMachines({ client }: Session): Promise<string[]> {
  const { machines } = await client.machines();
  return machines.filter((machine) => machine.status === "ready").map((machine) => machine.id);
}

function describeProgress(units: readonly (UnitView | undefined)[]): string | undefined {
  const [first] = units;
  if (first === undefined) return undefined;
  const others = units.length > 1 ? ` and ${units.length - 1} more` : "";
  return `waiting for ${first.name}${others}${first.pending === null ? "" : `: ${first.pending}`}`;
}
