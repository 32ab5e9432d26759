// The leader plans from what it believes a machine has: each unit's files, its gate, its last start and its state in
// systemd. This file keeps that belief for one machine. It is read when the machine connects, and then updated by the
// leader's own steps and by systemd's signals. plan.ts compares it with what is wanted.

import type { Clock } from "../../util/clock.ts";
import { hooksOf } from "../feature.ts";
import type { ClockReading } from "../lease/bound.ts";
import { dropInPath } from "../lease/drop-in.ts";
import { type DelayClass, delayClassIn, isLeaseTarget, namesOf, unitFilePath } from "../lease/paths.ts";
import type { MachineLink, UnitState } from "../machine/link.ts";
import type { Run } from "../machine/systemd/unit-state.ts";
import { isOurs, isRunning, type Seen, type Step, UNKNOWN_TEXT } from "./plan.ts";

export interface ObservedRun extends Run {
  /** When it began, on the leader's monotonic clock. */
  readonly beganMs: number;
}

export type ObservedState = Omit<UnitState, "run"> & { readonly run?: ObservedRun };

/**
 * The leader's observations of one machine's units. They are read when it connects, and updated by its steps and by
 * signals.
 */
export interface ObservedUnits {
  of(unit: string): Seen & { readonly state: ObservedState | undefined };
  note(unit: string, change: Partial<Seen>): void;
  /** `isListed`: the state was read, so it is not known when the unit entered it. */
  noteState(state: UnitState, isListed?: boolean): void;
  /** The drop-in with which the unit last started; undefined if that start was not observed. */
  startedWith(unit: string): string | undefined;
  units(): Iterable<string>;
  has(unit: string): boolean;
}

/** It has every key that `of` sets: Node 20 is slow to add keys after a spread. */
const unseen: ReturnType<ObservedUnits["of"]> = {
  text: undefined,
  dropIn: undefined,
  active: undefined,
  state: undefined,
  gate: undefined,
  started: undefined,
  isOutside: false,
};

/** No placement has this generation, so the gate is made anew. */
const STALE_GATE = -1;

/**
 * Reads what Flotilla has pushed to the machine in this boot, and watches it; `onState` gets every later change. After the
 * lease has lapsed no gate is trusted, because its unit was stopped even if the lease is held again.
 */
export async function observeUnits(
  link: MachineLink,
  hadLapsed: (delayS: DelayClass) => boolean,
  onState: (state: UnitState) => void,
  clock: Clock,
): Promise<ObservedUnits> {
  const { units: pushed, gates, starting, started, requests, stops, outside } = link.inventory;
  const classes = [[undefined, link.inventory] as const, ...link.inventory.classes];
  const names = classes.map(([delayS]) => namesOf(delayS));
  const units = [...new Set([...pushed, ...gates.keys(), ...started.keys(), ...requests.keys(), ...outside])];
  const observed = createObservedUnits(clock, () => link.reading);

  for (const unit of units) {
    observed.note(unit, {
      gate: gates.get(unit),
      asked: starting.get(unit),
      started: started.get(unit),
      request: requests.get(unit),
      isOutside: outside.includes(unit),
    });
  }

  const hostUnits = hooksOf("scripts").flatMap((hooks) => [...(hooks.hostUnits?.keys() ?? [])]);

  const isWatched = (unit: string): boolean =>
    observed.has(unit) || isLeaseTarget(unit) || hostUnits.includes(unit);

  const hasBeenDown = new Set<string>();
  link.watch(isWatched, (state) => {
    if (isLeaseTarget(state.name) && state.active !== "active") hasBeenDown.add(state.name);
    observed.noteState(state);
    onState(state);
  });

  const [files, states] = await Promise.all([
    link.readFiles([
      ...names.map(({ fencedFile }) => fencedFile),
      ...units.flatMap((unit) => [unitFilePath(unit), dropInPath(unit)]),
    ]),
    // systemd has no state of a template.
    link.states([...units.filter((unit) => !isTemplate(unit)), ...names.map(({ target }) => target)]),
  ]);

  for (const unit of units) {
    observed.note(unit, {
      text: files.get(unitFilePath(unit)),
      dropIn: files.get(dropInPath(unit)),
      ...stops.get(unit),
    });
  }

  // A signal that came meanwhile is newer than the list.
  for (const state of states) if (!observed.of(state.name).state) observed.noteState(state, true);

  // A fence removes the gates before it stops the target. So if the target is down, the listed gates may be gone by now. The
  // target may also be up again, after a fence that has ended since the list.
  for (const [delayS, { isLeaseActive, fences }] of classes) {
    const { target, fencedFile } = namesOf(delayS);
    const members = units.filter((unit) => delayClassIn(observed.of(unit).dropIn) === delayS);
    const hasFenced = fencesIn(files.get(fencedFile)) > fences || !isLeaseActive || hasBeenDown.has(target);

    if (hadLapsed(delayS) || hasFenced || observed.of(target).active !== "active") {
      for (const unit of members) {
        if (observed.of(unit).gate !== undefined) observed.note(unit, { gate: STALE_GATE });
      }
    }

    if (hadLapsed(delayS) || fencesIn(files.get(fencedFile)) > 0) {
      for (const unit of members) {
        const { gate, started: fenced } = observed.of(unit);

        // While the gate is still there, the file may list only earlier fences.
        const agoMs = gate === undefined ? sinceLastFenceMs(files.get(fencedFile), link.reading, clock) : 0;
        if (fenced !== undefined && gate !== fenced) {
          observed.note(unit, { fenced, fencedAt: Math.floor(clock.wall() - agoMs) });
        }
      }
    }
  }

  return observed;
}

const fencesIn = (text = ""): number => new Set(text.split("\n").filter((line) => line !== "")).size;

function sinceLastFenceMs(text: string | undefined, reading: ClockReading, clock: Clock): number {
  const deadlineCs = Number(text?.trim().split("\n").at(-1));
  if (!deadlineCs) return 0;
  return Math.max(0, (reading.machineCs - deadlineCs) * 10 + clock.now() - reading.receivedAtMs);
}

export const isTemplate = (unit: string): boolean => unit.includes("@.");

/**
 * How long ago a run began. The machine's wall clock may be wrong, so its boot-time clock decides. That also counts the time for
 * which the machine was ever suspended, unlike systemd's, so for a run whose start was observed it is only a limit.
 */
function ageOf(
  run: Run,
  clock: Clock,
  reading: ClockReading | undefined,
  seenMs: number | undefined,
): number {
  const wallAgeMs = Math.max(0, clock.wall() - run.startedAtMs);
  const uptimeMs = reading ? 10 * reading.machineCs + clock.now() - reading.receivedAtMs : -Infinity;
  const { startedUptimeMs = Infinity } = run;
  const ageMs = uptimeMs >= startedUptimeMs ? uptimeMs - startedUptimeMs : wallAgeMs;

  return seenMs === undefined ? ageMs : Math.max(clock.now() - seenMs, Math.min(ageMs, wallAgeMs));
}

export function createObservedUnits(clock: Clock, readClock?: () => ClockReading): ObservedUnits {
  const known = new Map<string, Seen>();
  const states = new Map<string, ObservedState>();
  const startDropIns = new Map<string, string | undefined>();

  /** When each run that is under way was seen to start. */
  const startsMs = new Map<string, number>();

  /** Caches the results of `of`, which is called far more often than anything changes. */
  const merged = new Map<string, typeof unseen>();

  const merge = (unit: string): void => {
    const [seen, state] = [known.get(unit), states.get(unit)];
    if (seen || state) merged.set(unit, { ...(seen ?? unseen), active: state?.active, state });
    else merged.delete(unit);
  };

  /** systemd reports the last run again after a reload. */
  const startOf = (unit: string, run: Run): number => {
    const last = states.get(unit)?.run;
    if (last?.startedAtMs === run.startedAtMs) return last.beganMs;

    return clock.now() - ageOf(run, clock, readClock?.(), startsMs.get(unit));
  };

  return {
    of: (unit) => merged.get(unit) ?? unseen,
    note: (unit, change) => {
      const next = { ...(known.get(unit) ?? unseen), ...change };
      if (!isOurs(next) && !next.isOutside) known.delete(unit);
      else known.set(unit, next);

      if (!known.has(unit)) for (const map of [states, startDropIns, startsMs]) map.delete(unit);
      merge(unit);
    },
    noteState: ({ run, ...state }, isListed) => {
      const { name } = state;
      if (!known.has(name) && !isLeaseTarget(name)) return;

      if (isRunning(state) && !isRunning({ active: states.get(name)?.active })) {
        startDropIns.set(name, isListed ? undefined : known.get(name)?.dropIn);
        if (!isListed) startsMs.set(name, clock.now());
      }

      states.set(name, run ? { ...state, run: { ...run, beganMs: startOf(name, run) } } : state);
      if (state.active === "inactive" || state.active === "failed") startsMs.delete(name);
      merge(name);
    },
    startedWith: (unit) => startDropIns.get(unit),
    units: () => known.keys(),
    has: (unit) => known.has(unit),
  };
}

/** The units whose observed state is not to be trusted, because a step has failed for them. */
interface FailedSteps {
  has(unit: string): boolean;
  /** Records the failure, and throws `error` again. */
  note(unit: string, step: Step, error: unknown): never;
  reread(unit: string): Promise<void>;
}

export function createFailedSteps(link: MachineLink, observed: ObservedUnits): FailedSteps {
  const failed = new Map<string, Step["do"]>();
  return {
    has: (unit) => failed.has(unit),
    note: (unit, step, error) => {
      failed.set(unit, step.do);
      throw error;
    },
    reread: async (unit) => {
      await rereadUnit(link, observed, unit, failed.get(unit));
      failed.delete(unit);
    },
  };
}

/**
 * Reads a unit from the machine again after `failed`, a step that may have had all, part or none of its effect. Gates and start
 * records are not read: a failure to write them ends the connection, and the next connection lists them.
 */
async function rereadUnit(
  link: MachineLink,
  observed: ObservedUnits,
  unit: string,
  failed: Step["do"] | undefined,
): Promise<void> {
  const files = await link.readFiles([unitFilePath(unit), dropInPath(unit)]);
  const text = files.get(unitFilePath(unit));
  const dropIn = files.get(dropInPath(unit));

  // The files do not show whether systemd has reloaded them, so an interrupted push or removal is always repeated.
  const isUnfinished =
    failed === "remove" ||
    (failed === "push" && text !== undefined) ||
    observed.of(unit).text === UNKNOWN_TEXT;

  observed.note(unit, {
    text: isUnfinished ? UNKNOWN_TEXT : text,
    dropIn: dropIn ?? (isUnfinished ? observed.of(unit).dropIn : undefined),
  });

  if (isTemplate(unit)) return;

  const before = observed.of(unit).state;
  const [state] = await link.states([unit]);

  // A signal that came meanwhile is newer. An unchanged state is kept, because it has the result of the last run.
  const hasChanged = state?.active !== before?.active || state?.load !== before?.load;
  if (state && hasChanged && observed.of(unit).state === before) observed.noteState(state, true);
}
