import { limitConcurrency } from "../../../util/concurrency.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { LoadedUnit } from "../../lease/loaded-unit.ts";
import type { Bus } from "../dbus/bus.ts";
import { messageBytesMax } from "../dbus/message.ts";
import type { Lifetime } from "../ssh/lifetime.ts";
import { createJobs, type JobResult } from "./jobs.ts";
import { type SystemState, systemStateOver } from "./system-state.ts";
import { lastRun, showUnit, sinceOf, wasKilled } from "./unit-properties.ts";
import {
  changedState,
  createRunFollower,
  listedStates,
  type Run,
  type UnitState,
  unitOfPath,
} from "./unit-state.ts";

/** systemd's Manager on one machine. Errors of systemd are "systemd-...", as in "systemd-no-such-unit". */
export interface Systemd extends SystemState {
  reload(): Promise<void>;
  /** Resolves when the job has ended. Signals about its unit come first. */
  start(unit: string): Promise<JobResult>;
  stop(unit: string): Promise<JobResult>;
  restart(unit: string): Promise<JobResult>;
  resetFailed(unit: string): Promise<void>;
  /**
   * Exactly these units, in this order. systemd loads them if needed. `isDated`: also since when, of those that are not at rest. That
   * takes a call for each of them.
   */
  states(units: readonly string[], isDated?: boolean): Promise<UnitState[]>;
  /** The instances of a template that systemd has in memory. */
  instances(template: string): Promise<string[]>;
  show(unit: string): Promise<LoadedUnit>;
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
/** Units are asked one by one since when they are in their state, and so many of them at once. */
const DATES_AT_ONCE = 100;
/** PID 1 reads every unit file of the machine. systemctl waits as long. */
const reloadLimitMs = 90_000;

/** Resolves once systemd has answered, so we are authenticated and get its signals. */
export async function openSystemd(bus: Bus, life: Lifetime): Promise<Systemd> {
  const list = (member: string, ...args: readonly (string | readonly string[])[]) =>
    bus.call({ ...manager, member, args }, { bytes: messageBytesMax });
  const run = createJobs(bus, life, manager);
  // What was last told or listed of each unit that systemd has in memory.
  const known = new Map<string, UnitState>();
  let isWatched = (_unit: string): boolean => false;
  let onState = (_state: UnitState): void => {};
  const runIn = createRunFollower();
  bus.onSignal((signal) => {
    if (signal.member === "UnitRemoved" && signal.arg0 !== undefined) known.delete(signal.arg0);
    const unit = unitOfPath(signal.path);
    if (unit === undefined) return;
    if (!isWatched(unit)) return void known.delete(unit);
    const told = changedState(signal, unit, known.get(unit)?.load ?? "loaded");
    const run = runIn(signal, told);
    const state = told && run ? { ...told, run } : told;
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
    resetFailed: async (unit) =>
      void (await bus.call({ ...manager, member: "ResetFailedUnit", args: [unit] })),
    states: async (units, isDated = false) => {
      const states = listedStates(await list("ListUnitsByNames", units));
      for (const state of states) known.set(state.name, state);
      if (!isDated) return states;
      const inTurn = limitConcurrency(DATES_AT_ONCE);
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
        if (error instanceof FlotillaError && error.code === "systemd-no-such-unit") return [[]];
        throw error;
      });
      return Array.isArray(processes) && processes.length > 0;
    },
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
