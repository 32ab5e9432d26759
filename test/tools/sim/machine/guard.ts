import { overdueMs, postponementMsMax } from "../../../../src/core/lease/guard.ts";
import { type DelayClass, furthestDeadlineCs } from "../../../../src/core/lease/paths.ts";
import type { Life } from "../clock.ts";

/** The directory of one delay class: what the session shares with its guards. */
export interface ClassDirectory {
  deadlineCs: number;
  /** The second number in the file of the deadline. */
  moreCs: number;
  isValid: boolean;
  isFencing?: boolean;
  /** The slice was seen frozen with nothing left, and has been frozen since (lease.md, rule 32). */
  isInert?: boolean;
  /** The stop commands that systemd has yet to start in the frozen slice, one after another. They never run. */
  frozenCommands?: number;
  readonly gates: Map<string, number>;
  readonly mounts: Map<string, string>;
  readonly fenced: Set<number>;
}

export const emptyClassDirectory = (): ClassDirectory => ({
  deadlineCs: 0,
  moreCs: 0,
  isValid: false,
  gates: new Map(),
  mounts: new Map(),
  fenced: new Set(),
});

export const classesIn = (run: RunDirectory) => [[undefined, run] as const, ...run.classes];

export const directoryOf = (run: RunDirectory, delayS: DelayClass) =>
  delayS === undefined ? run : run.classes.get(delayS);

/** /run/flotilla of one boot, which is also the directory of the default class. */
export interface RunDirectory extends ClassDirectory {
  readonly classes: Map<number, ClassDirectory>;
  registered: { readonly cluster: string; readonly epoch: number; readonly seq: number } | undefined;
  isAdopted?: boolean;
  readonly starting: Map<string, number>;
  readonly started: Map<string, number>;
  readonly requests: Map<string, string>;
  readonly stops: Map<string, string>;
  readonly gated: Map<string, number>;
  readonly ran: Map<string, number>;
}

export const emptyRunDirectory = (): RunDirectory => ({
  ...emptyClassDirectory(),
  classes: new Map(),
  registered: undefined,
  starting: new Map(),
  started: new Map(),
  requests: new Map(),
  stops: new Map(),
  gated: new Map(),
  ran: new Map(),
});

/** In centiseconds, as the pushed script has them. */
export interface GuardTimes {
  readonly graceCs: number;
  readonly unmountCs: number;
  readonly rebootCs: number;
  readonly tickCs: number;
}

export function readGuardTimes(script: string): GuardTimes {
  const [, grace, unmount, reboot, tick] =
    /^GRACE=(\d+) UNMOUNT=(\d+) REBOOT=(\d+) TICK=(\d+)$/m.exec(script) ?? [];
  if (!tick) throw new Error("the guard's script has no times");

  return {
    graceCs: Number(grace),
    unmountCs: Number(unmount),
    rebootCs: Number(reboot),
    tickCs: Number(tick),
  };
}

/** What a guard does to the machine around it. */
export interface Guarded {
  readonly run: ClassDirectory;
  readonly life: Life;
  times(): GuardTimes;
  nowCs(): number;
  /** How late this wake-up is, in milliseconds. */
  jitterMs(): number;
  /** Processes in the slice. */
  isBusy(): boolean;
  /** Whether the lease target is up, as its companion tells. */
  isLeaseActive(): boolean;
  isMounted(path: string): boolean;
  /** What units have set up outside their processes. */
  isSetUp(): boolean;
  /** A planted bug: the last resort waits for the next step of the fence. */
  readonly isLastResortLate: boolean;
  /** A planted bug: a reboot that was postponed once waits for the longest postponement. */
  readonly isPostponedBlindly: boolean;
  /** A planted bug: the slice is inert as soon as its processes have been sent SIGKILL. */
  readonly isInertByKill: boolean;
  /** A planted bug: a process in an inert slice causes a reboot. */
  readonly isInertnessIgnored: boolean;
  isAdopted(): boolean;
  /** An earlier order to stop the target that PID 1 has not taken yet. */
  isStopping(): boolean;
  /** The same for its start. */
  isStarting(): boolean;
  startTarget(): void;
  stopTarget(): void;
  closeGates(): void;
  killSlice(): void;
  unmount(path: string): void;
  reboot(): void;
}

const fewMounts = 4;

/** The guard's script, line by line, in the simulator's language; it ends with its life. */
export function startGuard(guarded: Guarded): void {
  const { run, life } = guarded;
  let [dl, over, end, asked, looked] = [0, 0, 0, 0, 0];
  let mounts: readonly string[] = [];
  let now = guarded.nowCs();

  const load = () => {
    if (run.deadlineCs <= now + furthestDeadlineCs) dl = run.deadlineCs + run.moreCs;
    mounts = [...run.mounts.values()];
  };

  const areMountsLeft = () => mounts.some(guarded.isMounted);
  const isLeftOutsideSlice = () => guarded.isSetUp() || areMountsLeft();
  const isExclusiveLeft = () => guarded.isBusy() || isLeftOutsideSlice();

  const needsReboot = () =>
    run.isInert && !guarded.isInertnessIgnored ? isLeftOutsideSlice() : isExclusiveLeft();

  const finish = () => {
    over = 0;
    run.isInert = false;
  };

  const isLeft = () => isExclusiveLeft() || guarded.isLeaseActive() || guarded.isStopping();

  const isPostponed = () => {
    const nowCs = guarded.nowCs();

    // The script unmounts for as long as a mount is left.
    if (nowCs >= end + postponementMsMax / 10 || guarded.isAdopted() || areMountsLeft()) return false;
    return (guarded.isPostponedBlindly ? end : nowCs) < run.deadlineCs + run.moreCs;
  };

  const grant = () => {
    finish();
    run.isValid = true;
    if (guarded.isLeaseActive()) return;

    if (guarded.isStarting()) asked = now + 100;
    if (now < asked) return;

    asked = now + 100;
    guarded.startTarget();
  };

  const begin = () => {
    asked = looked = 0;
    const { graceCs, rebootCs } = guarded.times();
    end = 0;

    if (dl > now || dl === 0) {
      over = now + graceCs;
    } else {
      over = Math.max(dl + graceCs, now);
      end = dl + graceCs + rebootCs;
      run.fenced.add(dl);
    }

    if (end > 0 && end <= now && guarded.isSetUp()) {
      life.clock.after(overdueMs, () => !run.isValid && guarded.isSetUp() && guarded.reboot());
    }

    if (end <= now) end = over + rebootCs;
    const mine = end;

    const lastResort = () => {
      const isRenewed = run.isValid && run.deadlineCs + run.moreCs > guarded.nowCs();
      if (over === 0 || end !== mine || guarded.isLastResortLate || isRenewed) return;

      if (isPostponed()) life.clock.after(100, lastResort);
      else if (needsReboot()) guarded.reboot();
    };

    life.clock.after((end - now) * 10, lastResort);
  };

  const isDue = () => {
    if (guarded.isBusy() || guarded.isSetUp() || guarded.isLeaseActive()) return true;
    if (now < looked) return false;

    looked = now + 100;
    return areMountsLeft();
  };

  const force = () => {
    if (guarded.isBusy()) guarded.killSlice();
    for (const path of mounts) if (guarded.isMounted(path)) guarded.unmount(path);
    if (!isLeftOutsideSlice() && (!guarded.isBusy() || guarded.isInertByKill)) run.isInert = true;
    if (now >= end && !isPostponed() && needsReboot()) guarded.reboot();
  };

  const fence = () => {
    if (run.isValid) {
      load();
      if (now < dl) return;
      run.isValid = false;
    }

    if (over === 0) {
      if (!isDue()) return;
      begin();
    }

    const hadGates = run.gates.size > 0;
    guarded.closeGates();

    if (!isLeft()) {
      if (!hadGates) finish();
      return;
    }

    if (asked > 0 && guarded.isStopping()) asked = now + 100;
    if (now >= asked) {
      asked = now + 100;
      guarded.stopTarget();
    }

    if (now >= over) force();
  };

  /** Many mounts make a step of the fence long. */
  const slownessMs = () =>
    over === 0 ? 0 : Math.max(0, mounts.filter(guarded.isMounted).length - fewMounts) * 500;

  const step = () => {
    now = guarded.nowCs();
    load();

    if (now < dl && (run.isValid || !isLeft())) grant();
    else fence();

    run.isFencing = over > 0;
    const { tickCs, unmountCs } = guarded.times();
    const next = [dl, over, over + unmountCs].filter((at) => at > now && at - now < tickCs);

    life.clock.after(
      Math.min(tickCs, ...next.map((at) => at - now)) * 10 + guarded.jitterMs() + slownessMs(),
      step,
    );
  };

  step();
}
