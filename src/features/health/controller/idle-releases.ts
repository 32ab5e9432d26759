// A new revision of a service with data may start slowly because it migrates them, and a rollback would interrupt that.
// This controller samples what such services do, so that a release is failed only once it has stopped working.
// ../decisions/idle-releases.ts judges the samples.

import { type Checks, statusOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { UnitStatus } from "../../../core/unit/status.ts";
import { FlotillaError } from "../../../util/error.ts";
import { pauseLocksOf } from "../decisions/health.ts";
import {
  addInterval,
  type Idleness,
  involvedServices,
  isIdle,
  pendingReleases,
  SAMPLE_INTERVAL_MS,
  type UnitActivity,
  type UnitLocation,
  wasActive,
  working,
} from "../decisions/idle-releases.ts";

interface IdleReleases extends LeaderComponent {
  /** Whether the unit's health checks must wait, so that its own activity can be measured. */
  isPaused(unit: string): boolean;
  /** Whether the unit is late in a release that has done no work for too long. */
  isIdle(unit: string): boolean;
}

type Service = UnitLocation & UnitStatus;

interface Sample {
  readonly atMs: number;
  /** By `keyOf`. */
  readonly activity: ReadonlyMap<string, UnitActivity>;
  readonly late: readonly string[];
  readonly idleness: Idleness;
  /** When an idle release fails even if its checks pass, as they do for a port that stays closed. */
  readonly deadlineMs?: number;
  readonly hasFailed: boolean;
}

const REPORT_LIMIT_MS = 60_000;

const keyOf = ({ unit, machine }: UnitLocation): string => `${unit} ${machine}`;
const isLate = ({ code }: UnitStatus): boolean => code === "slow-start";

/** Measures the releases that wait for a slow start. `checks` must not depend on the result. A new leader begins again. */
export function watchIdleReleases(leader: Leader, checks: Checks): IdleReleases {
  const { view, clock, situation } = leader;
  const samples = new Map<string, Sample>();
  const lateUnits = new Set<string>();

  const record = (release: string, sample: Sample | undefined): void => {
    const units = [...(samples.get(release)?.late ?? []), ...(sample?.late ?? [])];
    if (sample) samples.set(release, sample);
    else samples.delete(release);

    if (units.length > 0) leader.observed(units);
  };

  const queue = createQueue<readonly Service[]>(leader, {
    backoffMs: [SAMPLE_INTERVAL_MS, 60_000],
    decide: (release) => {
      const last = samples.get(release);
      const againMs = last ? last.atMs + SAMPLE_INTERVAL_MS - clock.now() : 0;
      if (againMs > 0) return { againMs };

      const services = involvedServices(view, pendingReleases(view).get(release) ?? []).map((one) => ({
        ...one,
        ...statusOn(situation(), one.unit, one.machine, checks),
      }));
      return last || services.some(isLate) ? { task: services } : {};
    },
    perform: async (release, services) => {
      let sample: Sample | undefined;
      try {
        if (services.some(isLate)) sample = await takeSample(leader, services, samples.get(release));
      } finally {
        // A time that could not be measured was not idle.
        record(release, sample);
      }
    },
  });

  const samplesOf = (unit: string): Sample[] =>
    [...samples.values()].filter(({ late }) => late.includes(unit));

  return {
    look: (units) => {
      for (const unit of units) {
        if (checks.healthChecks.of(unit)?.code === "slow-start") lateUnits.add(unit);
        else lateUnits.delete(unit);
      }

      if (lateUnits.size > 0) queue.look(pendingReleases(view).keys());
    },
    isPaused: (unit) =>
      lateUnits.has(unit) && samplesOf(unit).some(({ idleness }) => idleness.phase !== "checking"),
    isIdle: (unit) => samplesOf(unit).length > 0 && samplesOf(unit).every(({ hasFailed }) => hasFailed),
    end: queue.end,
  };
}

async function takeSample(
  leader: Leader,
  services: readonly Service[],
  last: Sample | undefined,
): Promise<Sample> {
  const activity = await readActivity(leader, services);
  const atMs = leader.clock.now();
  const lateServices = services.filter(isLate);
  const late = lateServices.map(({ unit }) => unit);
  if (last?.late.join() !== late.join()) return { atMs, activity, late, idleness: working, hasFailed: false };

  const isActive = services.some((service) => {
    const [before, after] = [last.activity.get(keyOf(service)), activity.get(keyOf(service))];
    return !before || !after || wasActive(before, after, atMs - last.atMs, service.state === "starting");
  });

  const idleness = addInterval(last.idleness, atMs - last.atMs, isActive);
  const isPaused = idleness.phase !== "checking";
  if (isPaused || last.idleness.phase !== "checking") {
    for (const { unit, machine } of lateServices) {
      if (leader.view.catalog.get(unit)?.compose) {
        await linkTo(leader, machine).pauseOwnChecks(unit, isPaused);
      }
    }
  }

  if (!isIdle(idleness)) return { atMs, activity, late, idleness, hasFailed: false };

  // A service may have become healthy during the last pause. If its check passes, it gets the time to report that.
  const deadlineMs = last.deadlineMs ?? atMs + REPORT_LIMIT_MS;
  const hasFailed = !isActive && (atMs >= deadlineMs || (await failChecks(leader, lateServices)));
  return { atMs, activity, late, idleness, deadlineMs, hasFailed };
}

const unmeasurable = (reason: string): FlotillaError =>
  new FlotillaError("activity-unknown", `cannot tell whether the release is working: ${reason}`);

function linkTo({ controllers }: Leader, machine: string): MachineLink {
  const link = controllers.get(machine)?.link;
  if (!link) throw unmeasurable(`machine ${machine} is not connected`);
  return link;
}

async function readActivity(
  leader: Leader,
  services: readonly Service[],
): Promise<Map<string, UnitActivity>> {
  const outside = services.find(
    ({ unit }) => leader.view.catalog.get(unit)?.outsiders.length || leader.escapes.of(unit),
  );
  if (outside) throw unmeasurable(`${outside.unit} has processes outside its cgroup`);

  const all = new Map<string, UnitActivity>();

  const readOn = async (machine: string): Promise<void> => {
    const units = services.filter((one) => one.machine === machine).map(({ unit }) => unit);
    for (const [unit, activity] of await linkTo(leader, machine).readActivity(units)) {
      all.set(keyOf({ unit, machine }), activity);
    }
  };

  await Promise.all([...new Set(services.map(({ machine }) => machine))].map(readOn));
  const empty = services.find((service) => isLate(service) && !all.get(keyOf(service))?.processes.size);
  if (empty) throw unmeasurable(`${empty.unit} has no processes`);

  return all;
}

async function failChecks(leader: Leader, late: readonly Service[]): Promise<boolean> {
  for (const { unit, machine } of late) {
    const health = leader.view.catalog.get(unit)?.flotilla.health;
    if (!health) continue;

    const result = await linkTo(leader, machine).checkHealth(
      health.check,
      health.timeoutMs,
      pauseLocksOf(leader.view, unit),
    );
    if (result.kind !== "bad" || result.isPaused) return false;
  }

  return true;
}
