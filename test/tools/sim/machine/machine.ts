import { type DelayClass, delayClassIn, namesOf, unitDirectory } from "../../../../src/core/lease/paths.ts";
import type { UnitState } from "../../../../src/core/machine/systemd/unit-state.ts";
import { isPart } from "../../../../src/core/unit/unit.ts";
import { restoreProblemPath } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { type Course, createLife, type Life, onCourse } from "../clock.ts";
import { drawCourse, type TimeDaemon } from "../time-daemon.ts";
import { keeping } from "../whole/copies.ts";
import { broken, crashesLate } from "../whole/units.ts";
import type { World } from "../whole/world.ts";
import { lacksDevice, runAttachScript, volumeMountedBy } from "./attaching.ts";
import { type Bound, follow } from "./binding.ts";
import { isLeaseUp, isProcessInSlice, type SimulatedSystemd } from "./cell.ts";
import type { Definition } from "./definition.ts";
import {
  classesIn,
  directoryOf,
  emptyRunDirectory,
  type RunDirectory,
  readGuardTimes,
  startGuard,
} from "./guard.ts";
import { createSimulatedSystemd, stopTimeoutMs } from "./systemd.ts";

/** What one boot of a machine is made of: all of it is gone with the next. */
export interface Boot {
  readonly id: string;
  readonly life: Life;
  /** PID 1 can stand still while the rest of the machine goes on. */
  readonly pid1: Life;
  readonly run: RunDirectory;
  readonly files: Map<string, string>;
  readonly systemd: SimulatedSystemd;
  /** Those whose devices have shown up, whoever has them by now. */
  readonly volumes: Set<string>;
  readonly bound: Bound;
  readonly watchers: Set<(state: UnitState) => void>;
  /** Called at the end of the boot, and by whoever shuts the machine down. */
  readonly connections: Set<{ cut(): void; announce(isComing: boolean): void }>;
  /** On its way down: logind waits for those who delay it, until they allow it. */
  shutdown: { readonly isStopping: boolean; allow(): void } | undefined;
  nowCs(): number;
}

export interface SimulatedMachine {
  readonly id: string;
  /** How far its clock's rate is noted to be off at most, in parts per million. */
  readonly clockRatePpm: number;
  boot: Boot | undefined;
  /** Units whose stop hangs. Such a mount cannot be unmounted by hand either. */
  readonly stuck: Set<string>;
  /** Units whose start fails on this machine only, as with a missing program. */
  readonly cannotStart: Set<string>;
  /** Somebody uses its mounts: they are unmounted by a fence alone, which kills him. */
  isInUse: boolean;
  /** What people have put into /etc, which a boot does not empty. */
  readonly etc: Map<string, string>;
  /** Which cluster took it from which, as /etc remembers it. */
  readonly givenUp: Map<string, string>;
  readonly course: Course;
  /** Of later starts and stops. */
  slowness: number;
  /** A person sees to it that nobody switches it on. */
  isKeptOff: boolean;
  /** The answer to a request for a reboot, if it is refused. */
  rebootRefusal?: string | undefined;
  /** Its processes are blocked in a write, and outlive a SIGKILL. */
  isBlockedInKernel?: boolean;
  /** How many stop commands systemd starts after a fence has killed a unit. */
  lateStopCommands?: number;
  /** A firewall drops new connections. */
  dropsLogins?: boolean;
  powerOn(): void;
  powerOff(): void;
  /** In order, as `systemctl poweroff` or `reboot` does it. */
  shutDown(how?: "off" | "reboot"): void;
  /** Kills one guard of each delay class; PID 1 starts it again. */
  killGuard(which: 0 | 1): void;
  freeze(): void;
  thaw(): void;
}

const guardScript = `${unitDirectory}/flotilla-guard.sh`;
const guardRestartMs = 100;
const lateMs = 240;
const rebootMsMax = 300;

/** Shorter than systemd takes to notice a killed unit, because a unit does not stop before its commands have ended. */
const lateStopCommandMs = 1;
const bootMsMin = 2_000;
const inhibitDelayMs = 5_000;

/** J and S of the guards as they are now: from the deadline until nothing is left, at worst (lease.md, "The bound"). */
export function guardsStopMs({ files }: Boot): number {
  const script = files.get(guardScript);
  if (script === undefined) return 0;

  const { graceCs, rebootCs, tickCs } = readGuardTimes(script);
  return lateMs + (graceCs + rebootCs + tickCs) * 10 + rebootMsMax;
}

/** `earlierBoots` gives the copy of a machine boot IDs of its own. */
export function createSimulatedMachine(
  id: string,
  timeDaemon: TimeDaemon,
  world: World,
  earlierBoots = 0,
): SimulatedMachine {
  const { random, trace, clock, mutant } = world;
  const course = drawCourse(timeDaemon, -1, world);
  let boots = earlierBoots;
  let last: Boot | undefined;
  const guards = new Map<string, Life>();

  const powerOff = (): void => {
    const { boot } = machine;
    if (!boot) return;

    trace(`${id} is off`);
    machine.boot = undefined;
    boot.life.end();
    world.off.add(id);
    world.judge.off(id);
    world.mirrors.off(id);
    world.copies.ended(id, boot.id);
    for (const cell of boot.systemd.cells()) if (cell.copy) world.judge.ended(id, boot.id, cell.copy.name);
  };

  const rebootHard = (): void => {
    const { boot } = machine;
    const share = random();
    boot?.life.clock.after((world.isAtBounds ? 1 : share) * rebootMsMax, () => {
      trace(`${id} reboots as the last resort`);
      world.judge.reboots++;
      powerOff();
      clock.after(bootMsMin + random() * 8_000, powerOn);
    });
  };

  const powerOn = (): void => {
    if (machine.boot || machine.isKeptOff) return;

    boots++;
    const bootId = `${String(boots).padStart(8, "0")}-0000-4000-8000-${id.slice(0, 12)}`;
    const before = last;

    machine.boot = last = startBoot(machine, bootId, course, boots === 1 ? random() * 6e5 : 2_000, world, {
      startGuards,
    });

    if (before && mutant === "run-survives-boot") keep(before, last);
    guards.clear();
    world.off.delete(id);
    world.judge.stands(id, false);
    trace(`${id} boots: ${bootId.slice(0, 8)}`);
  };

  /** logind waits for its delay (InhibitDelayMaxSec=), then systemd stops everything, then the power goes. */
  const shutDown = (how: "off" | "reboot" = "off"): void => {
    const { boot } = machine;
    if (!boot || boot.shutdown) return;

    trace(`${id} shuts down`);
    const { systemd, pid1, connections } = boot;

    const stop = () => {
      if (shutdown.isStopping) return;

      shutdown.isStopping = true;
      trace(`${id} stops everything`);
      for (const { name } of [...systemd.cells()]) systemd.stop(name, () => {});
      watch();
    };

    const end = () => {
      powerOff();
      if (how === "reboot") clock.after(bootMsMin + random() * 8_000, powerOn);
    };

    const watch = () => {
      const isDown = [...systemd.cells()].every(({ copy, job }) => !copy && !job);
      if (isDown) end();
      else pid1.clock.after(100, watch);
    };

    const shutdown = { isStopping: false, allow: () => pid1.clock.after(1, stop) };
    boot.shutdown = shutdown;
    for (const connection of connections) connection.announce(true);
    pid1.clock.after(inhibitDelayMs, stop);
    boot.life.clock.after(stopTimeoutMs, end);
  };

  const startGuards = (boot: Boot, which: number, delayS: DelayClass): void => {
    const { guards: units, target: leaseTarget, slice } = namesOf(delayS);
    if (guards.has(units[which]!)) return;

    const life = createLife(boot.life.clock);
    guards.set(units[which]!, life);

    const pending = { start: 0, stop: 0 };

    const ask = (verb: "start" | "stop") => {
      pending[verb]++;
      let isDone = false;

      const settle = () => {
        if (!isDone) pending[verb]--;
        isDone = true;
      };

      boot.life.clock.after(30_000, settle); // `timeout 30 systemctl`
      boot.pid1.clock.after(1 + random() * 5, () => {
        // A start that has timed out may still arrive.
        if (!isDone || verb === "start") systemd[verb](leaseTarget, () => {});
        settle();
      });
    };

    const { systemd } = boot;
    const run = directoryOf(boot.run, delayS)!;
    const isInSlice = (copy: Definition) => isProcessInSlice(copy, delayS);
    const copies = () => [...systemd.cells()].flatMap(({ copy }) => copy ?? []);

    startGuard({
      run,
      life: { ...life, clock: onCourse(life.clock, course, 0) },
      times: () => readGuardTimes(boot.files.get(guardScript) ?? ""),
      nowCs: boot.nowCs,
      jitterMs: () => {
        const drawnMs = random() * (random() < 0.9 ? 8 : lateMs);
        return world.isAtBounds ? lateMs : drawnMs;
      },
      isBusy: () =>
        Boolean(run.frozenCommands) ||
        [...systemd.cells()].some(
          ({ copy, active }) =>
            copy &&
            isInSlice(copy) &&
            (!copy.setsUp || (mutant === "setup-killed" && active === "deactivating")),
        ),
      isSetUp: () =>
        mutant !== "setup-killed" && copies().some((copy) => copy.setsUp && copy.slice === slice),
      isLastResortLate: mutant === "last-resort-late",
      isPostponedBlindly: mutant === "postponed-blindly",
      isInertByKill: mutant === "inert-by-kill",
      isInertnessIgnored: mutant === "inertness-ignored",
      isAdopted: () => boot.run.isAdopted === true,
      isLeaseActive: () => isLeaseUp(systemd, delayS),
      isMounted: (path) => copies().some(({ mount }) => mount?.where === path),
      isStopping: () => pending.stop > 0,
      isStarting: () => pending.start > 0,
      startTarget: () => ask("start"),
      stopTarget: () => ask("stop"),
      closeGates: () => mutant === "fence-keeps-gates" || run.gates.clear(),
      killSlice: () => {
        if (mutant === "guard-kills-not" || machine.isBlockedInKernel) return;

        const { lateStopCommands } = machine;
        if (run.frozenCommands) {
          run.frozenCommands--;
        } else if (lateStopCommands) {
          boot.pid1.clock.after(lateStopCommandMs, () => {
            run.frozenCommands = lateStopCommands;
          });
        }

        for (const copy of copies()) {
          if (isInSlice(copy) && (!copy.setsUp || mutant === "setup-killed")) systemd.kill(copy.name);
        }
      },
      unmount: (path) => {
        const mounted = copies().find(({ mount }) => mount?.where === path);
        if (!mounted || machine.stuck.has(mounted.name)) return;
        boot.life.clock.after(5 + random() * 50, () => systemd.kill(mounted.name));
      },
      reboot: () => {
        // What detaches a volume begins once its users were killed, perhaps just before the last resort.
        const wasToBeKilled = (copy: Definition) => !copy.setsUp && copy.kind !== "detaching";
        if (!machine.isBlockedInKernel && copies().some((copy) => isInSlice(copy) && wasToBeKilled(copy))) {
          world.judge.object(`${id} is to be rebooted for processes that nobody has killed`);
        }

        if (mutant !== "guard-reboots-not") rebootHard();
      },
    });
  };

  const machine: SimulatedMachine = {
    ...{
      id,
      course,
      clockRatePpm: timeDaemon.notedPpm,
      boot: undefined,
      stuck: new Set(),
      cannotStart: new Set(),
      isInUse: false,
      etc: new Map(),
      givenUp: new Map(),
      isKeptOff: false,
      slowness: 1,
      powerOn,
      powerOff,
      shutDown,
    },
    killGuard: (which) => {
      const { boot } = machine;
      for (const [delayS] of boot ? classesIn(boot.run) : []) {
        const unit = namesOf(delayS).guards[which];
        if (!boot || !guards.has(unit)) continue;

        trace(`${id}: ${unit} is killed`);
        guards.get(unit)?.end();
        guards.delete(unit);
        boot.pid1.clock.after(guardRestartMs, () => startGuards(boot, which, delayS));
      }
    },
    freeze: () => {
      trace(`${id} freezes`);
      machine.boot?.life.freeze();
      world.judge.stands(id, true);
    },
    thaw: () => {
      trace(`${id} goes on`);
      machine.boot?.life.thaw();
      world.judge.stands(id, false);
    },
  };

  return machine;
}

/** A planted bug: what lay in /run is there again after a boot. */
function keep({ run, files }: Boot, next: Boot): void {
  for (const [path, text] of files) next.files.set(path, text);
  for (const [unit, generation] of run.gates) next.run.gates.set(unit, generation);
  Object.assign(next.run, { deadlineCs: run.deadlineCs, isValid: run.isValid });
}

function isGateOpen(run: RunDirectory, path: string): boolean {
  const unit = path.slice(path.lastIndexOf("/") + 1);
  return classesIn(run).some(
    ([delayS, { gates }]) => gates.has(unit) && namesOf(delayS).gatePath(unit) === path,
  );
}

interface Guards {
  startGuards(boot: Boot, which: number, delayS: DelayClass): void;
}

function startBoot(
  machine: SimulatedMachine,
  bootId: string,
  course: Course,
  uptimeMs: number,
  world: World,
  { startGuards }: Guards,
): Boot {
  const life = createLife(world.clock);
  const pid1 = createLife(life.clock);
  const clock = onCourse(life.clock, course, uptimeMs - course.shows(world.clock.now()));
  const run = emptyRunDirectory();
  const files = new Map(machine.etc);
  const watchers = new Set<(state: UnitState) => void>();
  const volumes = new Set<string>();
  const bound: Bound = new Map();
  const { random, judge } = world;

  const draw = (definition: Definition) => ({
    startMs: random() * (definition.name.endsWith(".mount") ? 50 : 200) * machine.slowness,
    stopMs: machine.stuck.has(definition.name)
      ? stopTimeoutMs
      : definition.source.includes("SIGCONT")
        ? 5_000
        : random() * (definition.setsUp ? 1_500 : random() < 0.9 ? 300 : 4_000) * machine.slowness,
    isFailing:
      (!world.isScripted && random() < 0.03 * machine.slowness) ||
      machine.cannotStart.has(definition.name) ||
      definition.source.includes(broken) ||
      lacksDevice(definition, volumes),
    isInUse: machine.isInUse && definition.kind === "mount",
    crashMs: definition.source.includes(crashesLate) ? 3_000 : undefined,
    triggerMs: 300 + random() * 5_000,
  });

  const conduct = (definition: Definition) => {
    const drawn = draw(definition);
    const { name } = definition;
    if (name !== keeping.restorer && name !== keeping.saver) return drawn;

    return {
      ...drawn,
      startMs: drawn.startMs * (name === keeping.saver ? world.copies.weight(definition.source) : 1),
      // Asked for at the end of its start, and not when it stops.
      get isFailing() {
        if (drawn.isFailing) return true;
        if (name === keeping.saver) return !world.copies.save(machine.id, definition.source);
        if (world.copies.restore(machine.id, definition.source)) return false;

        files.set(restoreProblemPath(name), "data-elsewhere\nits newest data are not here\n");
        return true;
      },
    };
  };

  const systemd = createSimulatedSystemd({
    life: pid1,
    readClocks: () => ({ startedAtMs: clock.wall(), startedUptimeMs: clock.now() }),
    files: () => files,
    holds: ({ key, path }) =>
      key === "AssertFileNotEmpty"
        ? classesIn(run).some(([delayS, { isValid }]) => isValid && namesOf(delayS).validFile === path)
        : path.startsWith(world.sharing.path)
          ? world.sharing.has(machine.id, path)
          : world.mutant === "no-gate" || isGateOpen(run, path),
    conduct,
    lived: (definition, isAlive) => {
      const { name } = definition;
      if (name.startsWith("flotilla-") && !isPart(name)) return;

      follow(bound, machine.id, definition, isAlive, world);
      if (name === keeping.unit && !isAlive) world.copies.ended(machine.id, bootId);
      if (!isAlive) return judge.ended(machine.id, bootId, name);
      if (lacksDevice(definition, volumes)) return;

      judge.began(
        machine.id,
        bootId,
        definition,
        run.started.get(name),
        () => directoryOf(run, delayClassIn(definition.source))?.isValid === true,
      );

      const volume = volumeMountedBy(definition);
      if (volume !== undefined) world.storage.mounted(volume, machine.id);
    },
    attach: (...program) => runAttachScript(machine, boot, world, ...program),
    leased: (unit) => judge.object(`${machine.id}: ${unit} pulls the lease in by itself`),
    changed: (state) => {
      const gate = run.gated.get(state.name);
      if (state.active === "active" && gate !== undefined && systemd.definition(state.name)?.notesStart) {
        run.ran.set(state.name, gate);
      }

      if (state.name === keeping.unit && state.active === "active") {
        world.copies.began(machine.id, bootId);
        world.hooks.began(machine.id);
      }

      for (const watcher of watchers) watcher(state);
    },
  });

  const boot: Boot = {
    ...{
      id: bootId,
      life,
      pid1,
      run,
      files,
      volumes,
      bound,
      watchers,
      connections: new Set(),
      shutdown: undefined,
    },
    systemd: {
      ...systemd,
      start: (unit, done) => {
        if (boot.shutdown?.isStopping) return done("canceled");

        const [, side, seconds] = /^flotilla-guard@([ab])(?:-(\d+)s)?\.service$/.exec(unit) ?? [];
        if (side === undefined) return systemd.start(unit, done);

        if (files.has(guardScript)) {
          startGuards(boot, side === "a" ? 0 : 1, seconds ? Number(seconds) : undefined);
        }

        done(files.has(guardScript) ? "done" : "failed");
      },
    },
    nowCs: () => Math.floor(clock.now() / 10),
  };

  return boot;
}
