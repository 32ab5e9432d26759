// A new revision of a service with data may be slow to start because it migrates them. This file tells such work from a
// hang, by the activity of the service's processes.
//
// A late release with data is left alone while it works, and fails once it has been idle for two minutes.

import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";

export interface UnitLocation {
  readonly unit: string;
  readonly machine: string;
}

/** The units of each release that may be rolled back automatically, by an ID of the release. */
export function pendingReleases({ state, catalog }: View): Map<string, UnitLocation[]> {
  const releases = new Map<string, UnitLocation[]>();

  const add = (id: string, unit: string, machine: string): void => {
    if (!releases.has(id)) releases.set(id, []);
    releases.get(id)?.push({ unit, machine });
  };

  for (const { name, trial } of state.units.values()) {
    if (trial) {
      for (const { machine } of locate({ state, catalog }, name)) {
        add(`release ${trial.since}`, name, machine);
      }
    }
  }

  // A rollout verifies a global unit itself, on one machine at a time.
  for (const { name, phase, steps, position } of state.rollouts.values()) {
    const { units = [], machine } = steps[position] ?? {};
    if (phase === "updating" && machine !== undefined) {
      for (const unit of units) add(`rollout ${name}`, unit, machine);
    }
  }

  for (const [id, units] of releases) {
    if (units.some(({ unit }) => catalog.get(unit)?.flotilla.rollsBack === false)) releases.delete(id);
  }

  return releases;
}

function locate({ state, catalog }: Pick<View, "state" | "catalog">, unit: string): UnitLocation[] {
  if (!catalog.globals.has(unit)) return [state.placements.get(unit) ?? []].flat();

  return [...state.machines.values()]
    .filter(({ status }) => status === "up")
    .map(({ id }) => ({ unit, machine: id }));
}

/** The services that may do the work of a release: those of its groups, and those that it starts after. */
export function involvedServices(view: View, released: readonly UnitLocation[]): UnitLocation[] {
  const { catalog } = view;

  const related = (name: string): string[] => [
    ...catalog.group(name),
    // A template stands for a replica set.
    ...(catalog.get(name)?.flotilla.after ?? []).flatMap(instancesOf),
  ];

  const names = new Set(released.flatMap(({ unit }) => closureOf(unit, related)));
  for (const { unit } of released) names.delete(unit);

  return [...released, ...[...names].flatMap((name) => locate(view, name))].filter(({ unit: name }) => {
    const unit = catalog.get(name);
    return unit?.type === "service" && !unit.flotilla.backup && !isPart(name);
  });
}

export interface ProcessCounters {
  /** It waits for storage. */
  readonly isBlocked: boolean;
  readonly cpuMs: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

/** What a unit has done so far. */
export interface UnitActivity {
  /** Changes with each line in its journal. */
  readonly logCursor: string;
  readonly processes: ReadonlyMap<string, ProcessCounters>;
}

/** The timers of an idle database use less than half of this share of one processor. */
const BUSY_CPU_SHARE = 0.02;
const BUSY_READ_BYTES = 2 ** 20;

/**
 * Whether a unit was active between two samples. A process that is not in both counts through its parent, so health checks that
 * enter a container do not count. Neither does the log of a unit that has started, which records its checks and its clients.
 */
export function wasActive(
  before: UnitActivity,
  after: UnitActivity,
  elapsedMs: number,
  isStarting: boolean,
): boolean {
  let [cpuMs, readBytes] = [0, 0];
  for (const [id, now] of after.processes) {
    const earlier = before.processes.get(id);
    if (!earlier) continue;
    if (now.writtenBytes > earlier.writtenBytes || (now.isBlocked && earlier.isBlocked)) return true;

    cpuMs += now.cpuMs - earlier.cpuMs;
    readBytes += now.readBytes - earlier.readBytes;
  }

  const hasLogged = isStarting && after.logCursor !== before.logCursor;
  return hasLogged || cpuMs >= BUSY_CPU_SHARE * elapsedMs || readBytes >= BUSY_READ_BYTES;
}

export const SAMPLE_INTERVAL_MS = 5_000;
export const IDLE_LIMIT_MS = 120_000;

/**
 * Answering a health check is activity too. So the checks are paused after any activity, and what continues is work. The pauses
 * grow, because they also delay the discovery that the service is healthy.
 */
const PAUSES_MS = [15_000, 30_000, 60_000];

/** Activity after this much silence is not due to checks. Anything more frequent also occurs within the longest pause. */
const SPORADIC_MS = 50_000;

export interface Idleness {
  /** `settling`: the checks are paused, but the last one may still have effects. */
  readonly phase: "checking" | "settling" | "paused";
  /** The time since the last work. */
  readonly idleMs: number;
  /** The time since the last activity of any cause. */
  readonly silentMs: number;
  /** The pauses that have been completed since the last work. */
  readonly pauses: number;
}

export const working: Idleness = { phase: "checking", idleMs: 0, silentMs: 0, pauses: 0 };

/** The state after one more interval. */
export function addInterval(before: Idleness, elapsedMs: number, isActive: boolean): Idleness {
  const { phase, pauses } = before;
  const next = {
    ...before,
    idleMs: before.idleMs + elapsedMs,
    silentMs: isActive ? 0 : before.silentMs + elapsedMs,
  };

  if (phase === "settling") return { ...next, phase: "paused" };
  if (isActive) {
    return phase === "paused" || before.silentMs >= SPORADIC_MS ? working : { ...next, phase: "settling" };
  }

  const hasPauseEnded = phase === "paused" && next.silentMs >= (PAUSES_MS[pauses] ?? 0);
  return hasPauseEnded ? { ...next, phase: "checking", pauses: pauses + 1 } : next;
}

export const isIdle = ({ idleMs, silentMs, pauses }: Idleness): boolean =>
  (pauses < PAUSES_MS.length ? silentMs : idleMs) >= IDLE_LIMIT_MS;
