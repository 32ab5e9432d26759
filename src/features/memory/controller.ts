// Reads the memory of every machine at intervals, and soon after a unit has failed. Exact figures stay in the leader's view;
// decisions/readings.ts chooses what the members record.

import pLimit from "p-limit";
import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue } from "../../core/leader/queue.ts";
import type { MachineLink, UnitState } from "../../core/machine/link.ts";
import { withDeadline } from "../../core/machine/ssh/lifetime.ts";
import type { View } from "../../core/schedule/view.ts";
import { describeError } from "../../util/error.ts";
import {
  decideKills,
  decideShortage,
  decideUse,
  type Reading,
  showsShortage,
  systemBytesOf,
} from "./decisions/readings.ts";

/** A slow leak must be noticed before its machine stops responding. */
const INTERVAL_MS = 20_000;

/** Measuring the services costs more than reading the machine's totals. */
const SERVICES_INTERVAL_MS = 60_000;

/** The delay of the first reading, and of one after a failure. The setup of machines and restarts go first. */
const SOON_MS = 3_000;

/** How long a request waits for a machine's reading. */
const REFRESH_MS_MAX = 10_000;
const REFRESHES_AT_ONCE = 10;

export interface MemoryMonitor extends Controller {
  /** Measures all connected machines and their services now. Returns why that failed, by machine. */
  refresh(): Promise<ReadonlyMap<string, string>>;
}

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly memory: MemoryMonitor;
  }
}

/** The state of the readings over one connection. Times are on the leader's clock. */
interface Schedule {
  dueMs: number;
  servicesDueMs: number;
  /** Since when no reading has shown a shortage. */
  calmSinceMs: number;
  /** The count of kills at the last reading; undefined makes the next one search the journal. */
  knownKills: number | undefined;
}

/** A container reports SIGKILL as the exit status 137. systemd's signal of a final failure does not tell its cause. */
const mayHaveBeenKilled = ({ active, crash }: UnitState): boolean =>
  active === "failed" || crash?.result === "oom-kill" || crash?.status === 9 || crash?.status === 137;

/** Reads a machine with its services, and keeps the figures in the view. */
async function measureServices(
  { placedOn, memory }: View,
  id: string,
  link: MachineLink,
  { knownKills }: Schedule,
): Promise<Reading> {
  const services = [...placedOn(id)].filter((unit) => unit.endsWith(".service"));
  const reading = await link.readMemory(services, knownKills);
  memory.systems.set(id, systemBytesOf(reading));

  // A service that is down keeps its last figure, because it will need as much again.
  for (const [unit, bytes] of reading.units) {
    memory.units.set(unit, bytes);
  }

  return reading;
}

function monitorMemory(leader: Leader): MemoryMonitor {
  const { view, clock, controllers } = leader;
  const { state } = view;
  const schedules = new WeakMap<MachineLink, Schedule>();
  const seenFailures = new WeakSet<UnitState>();

  const scheduleOf = (link: MachineLink): Schedule => {
    const nowMs = clock.now();
    const schedule = schedules.get(link) ?? {
      dueMs: nowMs + SOON_MS,
      servicesDueMs: nowMs,
      calmSinceMs: nowMs,
      knownKills: 0,
    };

    schedules.set(link, schedule);
    return schedule;
  };

  const readAndRecord = async (id: string, link: MachineLink): Promise<void> => {
    const schedule = scheduleOf(link);
    const hasServices = clock.now() >= schedule.servicesDueMs;
    schedule.dueMs = clock.now() + INTERVAL_MS;

    const reading = await (hasServices
      ? measureServices(view, id, link, schedule)
      : link.readMemory([], schedule.knownKills));

    if (hasServices) {
      schedule.servicesDueMs = clock.now() + SERVICES_INTERVAL_MS;
    }

    if (showsShortage(reading)) {
      schedule.calmSinceMs = clock.now();
    }

    const decisions = [
      ...decideShortage(state, id, reading, clock.now() - schedule.calmSinceMs),
      ...decideKills(state, id, reading, clock.wall()),
      ...decideUse(state, reading),
    ];

    await Promise.all(decisions.map(async (decision) => resultOf(await leader.propose(decision))));
    schedule.knownKills = reading.killCount;
  };

  const queue = createQueue<MachineLink>(leader, {
    decide: (id) => {
      const controller = controllers.get(id);
      if (!controller?.link) {
        return controller ? { againMs: SOON_MS } : {};
      }

      const againMs = Math.ceil(scheduleOf(controller.link).dueMs - clock.now());
      return againMs > 0 ? { againMs } : { task: controller.link };
    },
    perform: readAndRecord,
  });

  /** systemd-oomd does not raise the kernel's count, so such a failure always leads to a search. */
  const hurryAfterFailure = (unit: string, id: string): void => {
    const { link, units } = controllers.get(id) ?? {};
    const observed = units?.of(unit).state;
    if (!link || !observed || seenFailures.has(observed) || !mayHaveBeenKilled(observed)) {
      return;
    }

    seenFailures.add(observed);
    const schedule = scheduleOf(link);
    schedule.knownKills = undefined;
    schedule.dueMs = Math.min(schedule.dueMs, clock.now() + SOON_MS);
    queue.look([id]);
  };

  const refresh = async (): Promise<ReadonlyMap<string, string>> => {
    const problems = new Map<string, string>();
    const inTurn = pLimit(REFRESHES_AT_ONCE);
    const deadline = { clock, limitMs: REFRESH_MS_MAX, what: "measuring" };

    const work = [...controllers].map(
      ([id, { link }]) =>
        link &&
        inTurn(() =>
          withDeadline(measureServices(view, id, link, scheduleOf(link)), { ...deadline, at: id }),
        ).catch((error) => problems.set(id, describeError(error))),
    );

    await Promise.all(work);
    return problems;
  };

  return {
    refresh,
    look: (keys, subject) => {
      if (subject === "machines") {
        queue.look(keys);
        return;
      }

      for (const unit of keys) {
        const machines = view.catalog.globals.has(unit) ? controllers.keys() : [view.homeOf(unit) ?? ""];
        for (const id of machines) {
          hurryAfterFailure(unit, id);
        }
      }
    },
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "memory", watches: ["machines", "units"], create: monitorMemory }],
};
