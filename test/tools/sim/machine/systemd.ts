import { isLeaseTarget } from "../../../../src/core/lease/paths.ts";
import type { JobResult } from "../../../../src/core/machine/systemd/systemd.ts";
import type { Run, UnitState } from "../../../../src/core/machine/systemd/unit-state.ts";
import type { Active, Cell, Job, SimulatedSystemd, Surroundings } from "./cell.ts";
import { type Definition, define, isRejected, loadDefinitions, sourceOf } from "./definition.ts";

/** systemd's DefaultTimeoutStopSec=. */
export const stopTimeoutMs = 90_000;
const noticeMs = 3;
const restartMs = 3_000;

/** Empty for the states whose details are not simulated. */
function subStateOf(cell: Cell | undefined, definition: Definition | undefined): string {
  if (cell?.isWaiting) return "auto-restart";
  if (!cell || cell.active === "inactive") return "dead";
  if (cell.active !== "active") return "";
  if (definition?.kind === "mount") return "mounted";

  return definition?.kind === "process" && !definition.isOneshot ? "running" : "";
}

export function createSimulatedSystemd(around: Surroundings): SimulatedSystemd {
  const { life } = around;
  const cells = new Map<string, Cell>();

  /** The units whose restart has not reached its start, with those who wait for it. A stop cancels it. */
  const restarts = new Map<string, Job["done"]>();
  let definitions = new Map<string, Definition>();

  /** A unit that is not loaded yet is loaded when somebody names it; one that is loaded waits for a daemon-reload. */
  const load = (name: string): Definition | undefined => {
    if (!definitions.has(name) && sourceOf(name, around.files()) !== undefined) {
      definitions.set(name, define(name, around.files()));
    }

    return definitions.get(name);
  };

  const cellOf = (name: string): Cell => {
    const known = cells.get(name);
    if (known) return known;

    const cell: Cell = {
      name,
      active: "inactive",
      isWaiting: false,
      copy: undefined,
      job: undefined,
      turn: 0,
      starts: 0,
    };

    cells.set(name, cell);
    return cell;
  };

  const stateOf = (name: string): UnitState => ({
    name,
    load: definitions.has(name) ? "loaded" : "not-found",
    active: cells.get(name)?.active ?? "inactive",
    sub: subStateOf(cells.get(name), definitions.get(name)),
  });

  const become = (cell: Cell, active: Active, isWaiting = false, run?: Run): void => {
    if (cell.active === active && cell.isWaiting === isWaiting) return;
    Object.assign(cell, { active, isWaiting });
    around.changed({ ...stateOf(cell.name), ...(run ? { run } : {}) });
  };

  const live = (cell: Cell, definition: Definition | undefined): void => {
    const before = cell.copy;
    cell.copy = definition;
    if (before) around.lived(before, false);
    if (definition) around.lived(definition, true);
  };

  /** Ends its job; true, because something changed. */
  const finish = (cell: Cell, result: JobResult): true => {
    const { job } = cell;
    cell.job = undefined;
    for (const done of job?.done ?? []) done(result);

    if (job?.kind === "start" && result !== "done" && result !== "canceled") {
      for (const other of dependents(cell.name, ["requires", "bindsTo"])) {
        if (other.job?.kind === "start" && other.active !== "active") finish(other, "dependency");
      }
    }

    return true;
  };

  const dependents = (name: string, kinds: readonly ("requires" | "bindsTo" | "requisite" | "partOf")[]) =>
    [...cells.values()].filter((cell) => {
      const definition = definitions.get(cell.name);
      if (!definition) return false;

      const isMountUser = kinds.includes("requires") && mountsOf(definition).includes(name);
      return isMountUser || kinds.some((kind) => definition[kind].includes(name));
    });

  const mountsOf = (definition: Definition): string[] =>
    [...definitions.values()].flatMap(({ name, mount }) =>
      mount && name !== definition.name && definition.mountsFor.some((path) => isBelow(path, mount.where))
        ? [name]
        : [],
    );

  const after = (name: string): string[] => {
    const definition = definitions.get(name);
    return definition ? [...definition.after, ...mountsOf(definition)] : [];
  };

  const enqueue = (name: string, kind: Job["kind"], done: (result: JobResult) => void): void => {
    const cell = cellOf(name);
    if (cell.job?.kind === kind) return void cell.job.done.push(done);

    const old = cell.job;
    cell.job = { kind, done: [done] };
    for (const one of old?.done ?? []) one("canceled");
  };

  /** The unit and everything that its job brings along. */
  const closure = (name: string, next: (name: string) => readonly string[]): Set<string> => {
    const all = new Set([name]);
    for (const one of all) for (const other of next(one)) all.add(other);
    return all;
  };

  const pulledIn = (name: string): string[] => {
    const definition = definitions.get(name);
    if (!definition) return [];

    return [
      ...definition.requires,
      ...definition.bindsTo,
      ...definition.wants,
      ...mountsOf(definition),
    ].filter((other) => definitions.has(other));
  };

  const isBlocked = (cell: Cell, { kind }: Job): boolean => {
    const hasJob = (name: string, of?: Job["kind"]) => {
      const job = cells.get(name)?.job;
      return job !== undefined && (of === undefined || job.kind === of);
    };

    if (kind === "start" && after(cell.name).some((name) => hasJob(name))) return true;

    return [...cells.values()].some(
      (other) => hasJob(other.name, "stop") && after(other.name).includes(cell.name),
    );
  };

  const pump = (): void => {
    for (let isMoving = true; isMoving;) {
      isMoving = false;
      for (const cell of cells.values()) {
        if (cell.job && !isBlocked(cell, cell.job)) {
          isMoving = (cell.job.kind === "start" ? begin : end)(cell) || isMoving;
        }
      }
    }
  };

  /** Goes on with a start; true when something changed. */
  const begin = (cell: Cell): boolean => {
    if (cell.active === "activating" || cell.active === "deactivating") return false;

    const definition = definitions.get(cell.name);
    if (cell.active === "active" && (cell.copy || cell.name.endsWith(".target"))) return finish(cell, "done");
    if (!definition || isRejected(definition.source)) return finish(cell, "failed");

    const bound = [
      ...definition.requisite,
      ...definition.bindsTo.filter((name) => definition.after.includes(name)),
    ];
    if (bound.some((name) => cells.get(name)?.active !== "active")) return finish(cell, "dependency");
    if (!definition.asserts.every(around.holds)) return finish(cell, "assert");

    cell.starts++;
    if (cell.name.endsWith(".target")) {
      become(cell, "active");
      return finish(cell, "done");
    }

    if (definition.attaches) return attach(cell, definition);

    const conduct = around.conduct(definition);
    const turn = ++cell.turn;
    const start = around.readClocks();
    live(cell, definition);
    become(cell, "activating");

    later(conduct.startMs, cell, turn, () => {
      if (conduct.isFailing) {
        live(cell, undefined);
        if (definition.isOneshot) become(cell, "failed", false, { ...start, isGood: false });
        return noticeEnd(cell);
      }

      if (definition.isOneshot) live(cell, undefined);
      if (definition.isOneshot) become(cell, "inactive", false, { ...start, isGood: true });
      else become(cell, "active");

      if (cell.job?.kind === "start") finish(cell, "done");
      if (conduct.crashMs !== undefined) later(conduct.crashMs, cell, turn, () => systemd.kill(cell.name));
      if (definition.kind === "trigger") trigger(cell, turn, definition);
    });

    return true;
  };

  /** Until it has ended, or its time is up. */
  const runProgram = (
    cell: Cell,
    definition: Definition,
    verb: "attach" | "detach",
    then: (isDone: boolean) => void,
  ) => {
    const turn = ++cell.turn;

    const end = (isDone: boolean) => {
      cell.turn++;
      then(isDone);
    };

    live(cell, definition);
    const { attaches } = definition;
    if (!attaches) return end(true);

    around.attach(
      attaches,
      verb,
      () => cell.turn === turn,
      (isDone) => later(0, cell, turn, () => end(isDone)),
    );

    later(attaches.limitMs, cell, turn, () => end(false));
  };

  const attach = (cell: Cell, definition: Definition): true => {
    become(cell, "activating");
    runProgram(cell, definition, "attach", (isDone) => {
      live(cell, isDone ? { ...definition, kind: "attachment" } : undefined);
      if (!isDone) return noticeEnd(cell);

      become(cell, "active");
      if (cell.job?.kind === "start") finish(cell, "done");
    });

    return true;
  };

  const detach = (cell: Cell, attachment: Definition): true => {
    become(cell, "deactivating");
    runProgram(cell, { ...attachment, kind: "detaching" }, "detach", (isDone) => {
      live(cell, undefined);
      become(cell, isDone ? "inactive" : "failed");
      if (cell.job?.kind === "stop") finish(cell, "done");
    });

    return true;
  };

  /** The time has come, or somebody has connected; and again later. */
  const trigger = (cell: Cell, turn: number, definition: Definition): void => {
    later(around.conduct(definition).triggerMs, cell, turn, () => {
      for (const name of definition.triggers) systemd.start(name, () => {});
      trigger(cell, turn, definition);
    });
  };

  const end = (cell: Cell): boolean => {
    if (cell.active === "deactivating") return false;

    if (!cell.copy) {
      cell.turn++;
      become(cell, cell.active === "failed" ? "failed" : "inactive");
      return finish(cell, "done");
    }

    if (cell.copy.kind === "attachment") return detach(cell, cell.copy);

    const turn = ++cell.turn;
    const { stopMs, isInUse } = around.conduct(cell.copy);
    become(cell, "deactivating");

    later(stopMs, cell, turn, () => {
      if (isInUse) {
        become(cell, "active");
        if (cell.job?.kind === "stop") finish(cell, "failed");
        return;
      }

      live(cell, undefined);
      become(cell, "inactive");
      if (cell.job?.kind === "stop") finish(cell, "done");
    });

    return true;
  };

  const later = (ms: number, cell: Cell, turn: number, run: () => void): void => {
    life.clock.after(ms, () => {
      if (cell.turn !== turn) return;
      run();
      pump();
    });
  };

  /** PID 1 sees that a unit's processes are gone. */
  const noticeEnd = (cell: Cell, isCutShort = false): void => {
    const wasStopping = cell.active === "deactivating";
    become(cell, wasStopping && !isCutShort ? "inactive" : "failed");

    if (cell.job?.kind === "stop" || (cell.job && !wasStopping)) {
      finish(cell, cell.job.kind === "stop" ? "done" : "failed");
    }

    for (const other of dependents(cell.name, ["bindsTo"])) enqueue(other.name, "stop", () => {});
    if (!wasStopping && definitions.get(cell.name)?.isRestarting) restartLater(cell);
    pump();
  };

  /** Until then it is "activating", and a stop calls it off. */
  const restartLater = (cell: Cell): void => {
    const turn = ++cell.turn;
    become(cell, "activating", true);

    later(restartMs, cell, turn, () => {
      become(cell, "failed");
      enqueue(cell.name, "start", () => {});
    });
  };

  const stoppedWith = (unit: string) =>
    closure(unit, (name) =>
      dependents(name, ["requires", "bindsTo", "requisite", "partOf"]).map((cell) => cell.name),
    );

  const systemd: SimulatedSystemd = {
    reload: () => {
      definitions = loadDefinitions(around.files());
      for (const cell of cells.values()) {
        if (!definitions.has(cell.name) && !cell.copy && !cell.job && cell.active !== "inactive") {
          become(cell, "inactive");
        }
      }
    },
    start: (unit, done) => {
      load(unit);

      // A start merges with a restart.
      if (restarts.has(unit)) return void restarts.get(unit)?.push(done);

      const started = closure(unit, pulledIn);
      if (!isLeaseTarget(unit) && [...started].some(isLeaseTarget)) around.leased(unit);
      for (const name of started) enqueue(name, "start", name === unit ? done : () => {});
      pump();
    },
    stop: (unit, done) => {
      for (const waiter of restarts.get(unit) ?? []) waiter("canceled");
      restarts.delete(unit);

      for (const name of stoppedWith(unit)) {
        const cell = cellOf(name);
        const isAtRest = !cell.copy && !cell.job && cell.active !== "active";
        if (name === unit || !isAtRest) enqueue(name, "stop", name === unit ? done : () => {});
      }

      pump();
    },
    restart: (unit, done) => {
      if (restarts.has(unit)) return void restarts.get(unit)?.push(done);

      const others = [...stoppedWith(unit)].filter(
        (name) => name !== unit && cellOf(name).active === "active",
      );

      const waiters = [done];
      systemd.stop(unit, (result) =>
        life.clock.after(0, () => {
          if (restarts.get(unit) !== waiters) return;

          restarts.delete(unit);
          for (const waiter of waiters) result === "done" ? systemd.start(unit, waiter) : waiter(result);
          if (result === "done") for (const name of others) systemd.start(name, () => {});
        }),
      );

      restarts.set(unit, waiters);
    },
    willStart: (unit) => restarts.has(unit) || cells.get(unit)?.job?.kind === "start",
    resetFailed: (unit) => {
      const cell = cells.get(unit);
      if (cell?.active === "failed") become(cell, "inactive");
    },
    state: stateOf,
    definition: load,
    isLoaded: (unit) => load(unit) !== undefined,
    needsReload: (unit) => definitions.get(unit)?.source !== sourceOf(unit, around.files()),
    cells: () => cells.values(),
    kill: (unit) => {
      const cell = cells.get(unit);
      if (!cell?.copy) return;

      if (cell.copy.setsUp) {
        // Only its stop command can be killed, and then what it would have taken back stays.
        if (cell.active !== "deactivating") return;
        const turn = ++cell.turn;
        return void life.clock.after(noticeMs, () => cell.turn === turn && noticeEnd(cell, true));
      }

      const turn = ++cell.turn;

      // A program that ends a unit, and is killed, has not ended it.
      const isCutShort = cell.copy.kind === "detaching";
      live(cell, undefined);
      life.clock.after(noticeMs, () => cell.turn === turn && noticeEnd(cell, isCutShort));
    },
  };

  return systemd;
}

function isBelow(path: string, mountPoint: string): boolean {
  return path === mountPoint || path.startsWith(mountPoint === "/" ? "/" : `${mountPoint}/`);
}
