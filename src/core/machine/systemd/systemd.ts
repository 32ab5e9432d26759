// The leader's interface to systemd on one machine, over D-Bus. It starts and stops units and waits for their jobs, and
// it reports each change of a unit's state as systemd signals it. unit-state.ts reads the properties, and ../dbus/ has
// the protocol.

import pLimit from "p-limit";
import { z } from "zod";
import { type FlotillaError, hasCode } from "../../../util/error.ts";
import type { LoadedUnit } from "../../lease/loaded-unit.ts";
import type { Bus } from "../dbus/bus.ts";
import { messageBytesMax } from "../dbus/message.ts";
import { isVariant, parseBody, type Variant } from "../dbus/value.ts";
import type { Lifetime } from "../ssh/lifetime.ts";
import { createRunningSearch } from "./running-units.ts";
import {
  changedState,
  createCrashFollower,
  createRunFollower,
  type Dependents,
  dependentsOf,
  invocationOf,
  lastRun,
  listedJob,
  listedStates,
  type Run,
  type RunningUnit,
  showUnit,
  sinceOf,
  type UnitState,
  unitOfPath,
  wasKilled,
} from "./unit-state.ts";

/** systemd's Manager on one machine. Errors of systemd are "systemd-...", as in "systemd-no-such-unit". */
export interface Systemd extends SystemState {
  reload(): Promise<void>;
  /** Resolves when the job has ended. Signals about its unit come first. */
  start(unit: string): Promise<JobResult>;
  stop(unit: string): Promise<JobResult>;
  restart(unit: string): Promise<JobResult>;
  /** Runs the unit's ExecReload=. */
  reloadUnit(unit: string): Promise<JobResult>;
  resetFailed(unit: string): Promise<void>;
  /**
   * The states of exactly these units, in this order. systemd loads them if needed. With `isDated`, units that are not at rest
   * also get the time of their last change, which takes one call for each.
   */
  states(units: readonly string[], isDated?: boolean): Promise<UnitState[]>;
  /** The instances of a template that systemd has in memory. */
  instances(template: string): Promise<string[]>;
  show(unit: string): Promise<LoadedUnit>;
  /** Those of the units that run or are starting, also under another name. Unlike `states`, this loads no unit. */
  findRunning(units: readonly string[]): Promise<RunningUnit[]>;
  dependents(unit: string): Promise<Dependents>;
  /** Identifies the unit's present or last run. */
  invocation(unit: string): Promise<string>;
  /** Whether systemd has a job that will start or restart the unit. */
  willStart(unit: string): Promise<boolean>;
  /** Whether a process is left in the unit's cgroup. */
  hasProcesses(unit: string): Promise<boolean>;
  /** Whether SIGKILL ended a process of the service's last run, as far as systemd tells. */
  wasKilled(unit: string): Promise<boolean>;
  /** How the last run of a resting service went; undefined: systemd does not know. */
  lastRun(unit: string): Promise<Run | undefined>;
  /**
   * Every change of these units' states. systemd's repetitions are left out, and so are other units: systemd also reports all
   * that a unit names when it is loaded.
   */
  watch(isWatched: (unit: string) => boolean, onState: (state: UnitState) => void): void;
}

const manager = { path: "/org/freedesktop/systemd1", interface: "org.freedesktop.systemd1.Manager" };

/** The number of concurrent calls that read when a unit entered its state. */
const DATES_AT_ONCE = 100;

/** PID 1 reads every unit file of the machine. systemctl waits as long. */
const reloadLimitMs = 90_000;

/** Resolves once systemd has answered, so we are authenticated and get its signals. */
export async function openSystemd(bus: Bus, life: Lifetime): Promise<Systemd> {
  const list = (member: string, ...args: readonly (string | readonly string[])[]) =>
    bus.call({ ...manager, member, args }, { bytes: messageBytesMax });

  const run = createJobs(bus, life, manager);

  // The last signalled or listed state of each unit that systemd has in memory.
  const known = new Map<string, UnitState>();
  let isWatched = (_unit: string): boolean => false;
  let onState = (_state: UnitState): void => {};
  const [runIn, crashIn] = [createRunFollower(), createCrashFollower()];

  bus.onSignal((signal) => {
    if (signal.member === "UnitRemoved" && signal.arg0 !== undefined) known.delete(signal.arg0);
    const unit = unitOfPath(signal.path);
    if (unit === undefined) return;
    if (!isWatched(unit)) return void known.delete(unit);

    const told = changedState(signal, unit, known.get(unit)?.load ?? "loaded");
    const [run, crash] = [runIn(signal, told), crashIn(signal, told)];
    const state = told && { ...told, ...(run && { run }), ...(crash && { crash }) };
    if (!state || isSame(state, known.get(state.name))) return;

    known.set(state.name, state);
    onState(state);
  });

  await bus.call({ ...manager, member: "Subscribe" });

  return {
    ...systemStateOver(bus, manager),
    reload: async () => {
      await bus.call({ ...manager, member: "Reload" }, { ms: reloadLimitMs });

      // A new file may have made such a unit loadable without a signal. systemd remembers units that others name.
      for (const { name, load } of [...known.values()]) if (load !== "loaded") known.delete(name);
    },
    start: (unit) => run("StartUnit", unit),
    stop: (unit) => run("StopUnit", unit),
    restart: (unit) => run("RestartUnit", unit),
    reloadUnit: (unit) => run("ReloadUnit", unit),
    resetFailed: async (unit) =>
      void (await bus.call({ ...manager, member: "ResetFailedUnit", args: [unit] })),
    states: async (units, isDated = false) => {
      const states = listedStates(await list("ListUnitsByNames", units));
      for (const state of states) known.set(state.name, state);
      if (!isDated) return states;

      const inTurn = pLimit(DATES_AT_ONCE);
      return Promise.all(
        states.map((state) =>
          state.active === "inactive"
            ? state
            : inTurn(async () => ({ ...state, ...(await sinceOf(bus, state.name)) })),
        ),
      );
    },
    instances: async (template) => {
      const pattern = template.replace("@.", "@*.");
      return listedStates(await list("ListUnitsByPatterns", [], [pattern])).map(({ name }) => name);
    },
    show: async (unit) => {
      const shown = await showUnit(bus, unit);
      if (shown.fragmentPath !== "" && known.get(unit)?.load === "not-found") known.delete(unit);
      return shown;
    },
    hasProcesses: async (unit) => {
      // A unit that systemd has forgotten had no processes.
      const [processes] = await list("GetUnitProcesses", unit).catch((error: unknown) => {
        if (hasCode(error, "systemd-no-such-unit")) return [[]];
        throw error;
      });
      return Array.isArray(processes) && processes.length > 0;
    },
    findRunning: createRunningSearch(bus, list),
    dependents: (unit) => dependentsOf(bus, unit),
    invocation: (unit) => invocationOf(bus, unit),
    willStart: async (unit) =>
      ["start", "restart"].includes(listedJob(await list("ListUnitsByNames", [unit]))),
    wasKilled: (unit) => wasKilled(bus, unit),
    lastRun: (unit) => lastRun(bus, unit),
    watch: (...watcher) => {
      [isWatched, onState] = watcher;
    },
  };
}

function isSame(one: UnitState, other: UnitState | undefined): boolean {
  return one.active === other?.active && one.sub === other.sub && one.sinceUs === other.sinceUs;
}

/** How systemd ended a job (org.freedesktop.systemd1(5), JobRemoved). */
export type JobResult = z.infer<typeof jobResultSchema>;

const jobResultSchema = z.enum([
  "done",
  "canceled",
  "timeout",
  "failed",
  "dependency",
  "skipped",
  "invalid",
  "assert",
  "unsupported",
  "collected",
  "once",
  "frozen",
]);

const removedSchema = z.tuple([z.number(), z.string(), z.string(), z.string()]);
const queuedSchema = z.tuple([z.string()]);

/** Queues a systemd job by a call of the Manager, and waits for its end. */
type RunJob = (
  member: "StartUnit" | "StopUnit" | "RestartUnit" | "ReloadUnit",
  unit: string,
) => Promise<JobResult>;

interface Waiting {
  resolve(result: JobResult): void;
  reject(error: FlotillaError): void;
}

export function createJobs(bus: Bus, life: Lifetime, manager: { path: string; interface: string }): RunJob {
  const waiting = new Map<string, Waiting[]>();

  bus.onSignal((signal) => {
    if (signal.member !== "JobRemoved" || signal.path !== manager.path) return;

    const [, job, , word] = parseBody(removedSchema, signal.body(), signal.member);
    const known = jobResultSchema.safeParse(word);
    const result = known.success ? known.data : "failed";

    // systemd returns a job's name before it reports the job's end, but both may be read together. By the end of this turn every
    // caller knows the name and waits.
    setImmediate(() => {
      for (const one of waiting.get(job) ?? []) one.resolve(result);
      waiting.delete(job);
    });
  });

  life.onEnd((reason) => {
    for (const one of [...waiting.values()].flat()) one.reject(reason);
  });

  return async (member, unit) => {
    const reply = await bus.call({ ...manager, member, args: [unit, "replace"] });
    const [job] = parseBody(queuedSchema, reply, member);

    // systemd merges two requests for one unit into one job.
    return new Promise((resolve, reject) => {
      if (life.reason) return reject(life.reason);
      waiting.set(job, [...(waiting.get(job) ?? []), { resolve, reject }]);
    });
  };
}

/** A shutdown as PID 1 sees it. logind does not announce every shutdown, and stops before the shutdown ends. */
export interface SystemState {
  isStopping(): Promise<boolean>;
  /** Calls `listener` when the answer of `isStopping` may have changed. */
  onShutdownJob(listener: () => void): void;
}

const stateSchema = z.tuple([z.custom<Variant>(isVariant)]);

const systemStateOver = (bus: Bus, manager: { path: string; interface: string }): SystemState => ({
  isStopping: async () => {
    const args = [manager.interface, "SystemState"];
    const call = { path: manager.path, interface: "org.freedesktop.DBus.Properties", member: "Get", args };
    return parseBody(stateSchema, await bus.call(call), "SystemState")[0].value === "stopping";
  },
  onShutdownJob: (listener) =>
    bus.onSignal(({ member, path, body }) => {
      const isJob = path === manager.path && (member === "JobNew" || member === "JobRemoved");
      if (isJob && body()[2] === "shutdown.target") listener();
    }),
});
