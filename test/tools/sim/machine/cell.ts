import { type DelayClass, namesOf } from "../../../../src/core/lease/paths.ts";
import type { JobResult } from "../../../../src/core/machine/systemd/systemd.ts";
import type { Run, UnitState } from "../../../../src/core/machine/systemd/unit-state.ts";
import type { Life } from "../clock.ts";
import type { Definition } from "./definition.ts";

export type Active = "inactive" | "activating" | "active" | "deactivating" | "failed";

/** A unit in systemd's memory. */
export interface Cell {
  readonly name: string;
  active: Active;
  /** systemd waits before it starts it again. */
  isWaiting: boolean;
  /** What runs (a process, a mount) and what it was started from; undefined: nothing is left of it. */
  copy: Definition | undefined;
  job: Job | undefined;
  /** Changes whenever what was under way for it is void. */
  turn: number;
  /** How often it has been started. This stands for the invocation ID. */
  starts: number;
}

export interface Job {
  readonly kind: "start" | "stop";
  readonly done: ((result: JobResult) => void)[];
}

/** How one start or stop goes on this machine, drawn anew each time. */
export interface Conduct {
  readonly startMs: number;
  readonly stopMs: number;
  readonly isFailing: boolean;
  /** The process crashes this long after its start; undefined: never. */
  readonly crashMs: number | undefined;
  /** A mount that somebody uses stays when it is to be stopped. */
  readonly isInUse: boolean;
  /** Until a timer or a socket starts what it is there for. */
  readonly triggerMs: number;
}

/** What PID 1 needs from the machine around it. */
export interface Surroundings {
  readonly life: Life;
  /** The machine's own clocks at this moment. */
  readClocks(): Pick<Run, "startedAtMs" | "startedUptimeMs">;
  files(): ReadonlyMap<string, string>;
  holds(assert: { readonly key: string; readonly path: string }): boolean;
  conduct(definition: Definition): Conduct;
  /** Something came to life or ended. */
  lived(definition: Definition, isAlive: boolean): void;
  changed(state: UnitState): void;
  /**
   * Starts what a unit that attaches a volume runs, beside PID 1; it goes on for as long as `isAlive`, and says how it
   * ended.
   */
  attach(
    attaches: NonNullable<Definition["attaches"]>,
    verb: "attach" | "detach",
    isAlive: () => boolean,
    ended: (isDone: boolean) => void,
  ): void;
  /** A unit has pulled the lease in. */
  leased(unit: string): void;
}

/** PID 1, with as much of its semantics as the lease stands on: jobs, ordering, Requisite=, PartOf=, asserts, cgroup. */
export interface SimulatedSystemd {
  reload(): void;
  start(unit: string, done: (result: JobResult) => void): void;
  stop(unit: string, done: (result: JobResult) => void): void;
  restart(unit: string, done: (result: JobResult) => void): void;
  willStart(unit: string): boolean;
  resetFailed(unit: string): void;
  state(unit: string): UnitState;
  definition(unit: string): Definition | undefined;
  isLoaded(unit: string): boolean;
  needsReload(unit: string): boolean;
  cells(): Iterable<Cell>;
  /** Ends everything in a unit at once, past PID 1, which sees it a little later. */
  kill(unit: string): void;
}

export const isProcess = ({ kind }: Definition): boolean => kind === "process" || kind === "detaching";

export const isProcessInSlice = (definition: Definition, delayS: DelayClass): boolean =>
  isProcess(definition) && definition.slice === namesOf(delayS).slice;

export const isLeaseUp = (systemd: SimulatedSystemd, delayS: DelayClass): boolean =>
  systemd.state(namesOf(delayS).target).active === "active";
