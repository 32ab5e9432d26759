import type { Clock } from "../../util/clock.ts";
import { describeError, type FlotillaError } from "../../util/error.ts";
import { dropInPath, notesSetup } from "../lease/drop-in.ts";
import { checkLoadedUnit } from "../lease/loaded-unit.ts";
import { delayClassIn, unitFilePath } from "../lease/paths.ts";
import type { JobResult, MachineLink } from "../machine/link.ts";
import { pushFiles, removeFiles } from "./files.ts";
import { isTemplate, type ObservedUnits } from "./observed-units.ts";
import { isGuarded, isOurs, isRunning, type Seen, type Step } from "./plan.ts";
import { createReloads } from "./reloads.ts";
import { createStop, stepFailed } from "./stop.ts";

/** The steps that are commands to the cluster. */
interface Deciding {
  release(unit: string, generation: number, isLoose?: true): Promise<void>;
  renewGeneration(unit: string, generation: number, reason: string): Promise<void>;
  /** A start that was asked for did not happen. What systemd does later with a unit that failed is another matter. */
  startFailed(unit: string, problem: string): void;
  startSucceeded(unit: string, generation: number): Promise<void>;
  /** systemd has finished the start that it was asked for, with any result. */
  startEnded(unit: string): void;
}

/** Runs steps on one machine, and notes what they changed. Nothing else runs steps. */
export function createExecutor(clock: Clock, link: MachineLink, sight: ObservedUnits, deciding: Deciding) {
  const reloads = createReloads(clock, () => link.reload());

  const stop = createStop(clock, link, sight);
  // A start may take long, so nobody waits for it here: the state of the unit shows its end.
  const start = async (unit: string, step: Extract<Step, { do: "start" | "restart" }>): Promise<void> => {
    if (step.exclusive) await verifyShown(link, unit, sight.of(unit).dropIn);
    // A failed unit may have hit its start limit, which only a reset lifts.
    const { state } = sight.of(unit);
    if (state?.active === "failed") {
      await link.resetFailed(unit);
      // Its signal may come after the request to start, which would then seem to have failed.
      if (sight.of(unit).state === state) sight.noteState({ ...state, active: "inactive", sub: "dead" });
    }
    forgetRun(sight, unit);
    if (step.isNoted) {
      await link.markStarting(unit, step.generation);
      if (sight.has(unit)) sight.note(unit, { asked: step.generation });
    }
    sight.note(unit, { started: step.generation, isStarting: true });
    follow(unit, step.generation, step.do === "start" ? link.start(unit) : link.restart(unit))
      .catch((error) => deciding.startFailed(unit, describeError(error)))
      .finally(() => endStart(sight, deciding, unit, step.generation));
  };
  /** The machine's own note comes last, so that a start which got lost with a connection is repeated. */
  const follow = async (unit: string, generation: number, job: Promise<JobResult>): Promise<void> => {
    const result = await job;
    if (sight.of(unit).started !== generation) return; // It was stopped, or started anew, meanwhile.
    if (result === "done") await deciding.startSucceeded(unit, generation);
    if (result === "failed" && (await isRefused(link, sight, unit)))
      throw stepFailed(unit, "start-refused", "systemd refused to start the unit");
    // A failure counts only once its job has ended, and Restart= may hide it again before the machine has its note.
    if (result === "failed") endStart(sight, deciding, unit, generation);
    if (result === "done" || result === "failed" || result === "skipped")
      return markStarted(unit, generation);
    throw startFailed(unit, result, sight.of(unit).dropIn);
  };
  const markStarted = async (unit: string, generation: number): Promise<void> => {
    await link.markStarted(unit, generation);
    if (sight.has(unit)) sight.note(unit, { started: generation });
  };
  return async function execute(unit: string, step: Step): Promise<void> {
    switch (step.do) {
      case "push":
        await reloads.around(
          () => pushFiles(link, unit, step, sight.of(unit).dropIn, (dropIn) => sight.note(unit, { dropIn })),
          () => isAsPushed(link, unit),
        );
        await noteOlderSetup(link, unit, step.dropIn, sight.of(unit));
        // Reported now, and not only after the unit was stopped elsewhere.
        if (isGuarded({ dropIn: step.dropIn, gate: undefined })) await verifyShown(link, unit, step.dropIn);
        sight.note(unit, { text: step.text, dropIn: step.dropIn });
        return noteLoaded(link, sight, unit);
      case "remove":
        // Always, whatever was observed: only what systemd says after the gate has gone is a proof.
        await stop(unit);
        await reloads.around(() => removeFiles(link, unit, sight.of(unit).dropIn));
        // Until systemd had forgotten the file, anybody could start the unit.
        if (isTemplate(unit) || (await link.states([unit])).some(isRunning)) await stop(unit);
        await link.forget(unit);
        return sight.note(unit, {
          text: undefined,
          dropIn: undefined,
          gate: undefined,
          started: undefined,
          asked: undefined,
        });
      case "gate":
        // With an open gate systemd may start the unit for others, so it has to be what was pushed.
        await verifyShown(link, unit, sight.of(unit).dropIn);
        if (step.outside !== undefined) {
          await link.noteOutside(unit, step.outside, delayClassIn(sight.of(unit).dropIn));
          sight.note(unit, { isOutside: true });
        }
        await link.gate(unit, step.generation, step.where, delayClassIn(sight.of(unit).dropIn));
        if (step.isUp) await expectUp(link, sight, unit);
        return sight.note(unit, { gate: step.generation });
      case "ungate":
        await link.ungate(unit);
        return sight.note(unit, { gate: undefined });
      case "mark-started":
        return markStarted(unit, step.generation);
      case "stop":
        return stop(unit);
      case "start":
      case "restart":
        return start(unit, step);
      case "release":
        // Its files may still be there, because it is awaited elsewhere. As for "remove", only a confirmed stop counts.
        if (isOurs(sight.of(unit))) {
          await stop(unit);
          await link.forget(unit);
          sight.note(unit, { started: undefined, asked: undefined });
        }
        return deciding.release(unit, step.generation, step.isLoose);
      case "renew-generation":
        return deciding.renewGeneration(unit, step.generation, step.reason);
    }
  };
}

function endStart(sight: ObservedUnits, deciding: Deciding, unit: string, generation: number): void {
  const { started, isStarting } = sight.of(unit);
  if (started !== generation || !isStarting) return;
  sight.note(unit, { isStarting: false });
  deciding.startEnded(unit);
}

/** A timer whose service is not there, for example: such a unit has not failed, and stays as it was. */
async function isRefused(link: MachineLink, sight: ObservedUnits, unit: string): Promise<boolean> {
  const { active = "inactive" } = sight.of(unit);
  return active === "inactive" && (await link.states([unit])).some((state) => state.active === "inactive");
}

function startFailed(unit: string, result: JobResult, dropIn = ""): FlotillaError {
  // What has to be there before systemd mounts it: see storageAsserts.
  const [, source] = /^AssertPathExists=(?!\/run\/flotilla\/)(.+)$/m.exec(dropIn) ?? [];
  if (result === "assert" && source !== undefined)
    return stepFailed(unit, "source-missing", `${source} is missing`, "mount the storage on the machine");
  const type = unit.slice(unit.lastIndexOf(".") + 1);
  const why =
    result === "unsupported" ? `: this machine does not support ${type} units (it may be a container)` : "";
  return stepFailed(unit, `job-${result}`, `systemd start job finished with result "${result}"${why}`);
}

/** A unit may run since before its drop-in noted how far it is. */
async function noteOlderSetup(link: MachineLink, unit: string, dropIn: string, seen: Seen): Promise<void> {
  if (notesSetup(dropIn) && isRunning(seen)) await link.noteSetup(unit, delayClassIn(dropIn));
}

/** systemd keeps a failed unit in memory without its file. No signal reports that the file is there again. */
async function noteLoaded(link: MachineLink, sight: ObservedUnits, unit: string): Promise<void> {
  if ((sight.of(unit).state?.load ?? "loaded") === "loaded") return;
  for (const state of await link.states([unit])) sight.noteState(state);
}

/** How an earlier run ended says nothing about the start that comes. */
function forgetRun(sight: ObservedUnits, unit: string): void {
  const { state } = sight.of(unit);
  if (!state?.run) return;
  const { run: _, ...rest } = state;
  sight.noteState(rest);
}

/** Checks that systemd has loaded what was pushed, whatever else is on the machine (lease.md, rule 13). */
async function verifyShown(link: MachineLink, unit: string, dropIn: string | undefined): Promise<void> {
  const violations = checkLoadedUnit(unit, await link.show(unit), delayClassIn(dropIn));
  if (violations.length === 0) return;
  const message = violations.map((violation) => `${violation.at} ${violation.message}`).join("; ");
  throw stepFailed(unit, "unit-overridden", message, "remove the overriding file from the machine");
}

/** A unit that went down before its gate was open needs a new start, in its own generation. */
async function expectUp(link: MachineLink, sight: ObservedUnits, unit: string): Promise<void> {
  const [state] = await link.states([unit]).catch(async (error) => {
    await link.ungate(unit);
    throw error;
  });
  if (state?.active === "active") return;
  if (state) sight.noteState(state);
  await link.ungate(unit);
  throw stepFailed(unit, "unit-stopped", "the unit was stopped in the meantime");
}

/** Whether systemd has loaded the present files of these units, and of the instances of templates. */
export async function areAsPushed(link: MachineLink, units: Iterable<string>): Promise<boolean> {
  const all = await Promise.all(
    [...units].map(async (unit) => {
      if (!isTemplate(unit)) return isAsPushed(link, unit);
      const instances = await Promise.all((await link.instances(unit)).map((name) => link.show(name)));
      return instances.every(({ needDaemonReload }) => !needDaemonReload);
    }),
  );
  return all.every((isSame) => isSame);
}

/**
 * systemd reads the files of a new unit by itself, without a reload. But it cannot change the slice of a unit whose earlier
 * run has failed and left a cgroup: it reports an error until a reload.
 */
async function isAsPushed(link: MachineLink, unit: string): Promise<boolean> {
  if (isTemplate(unit)) return false; // Its instances may be in memory.
  const { fragmentPath, dropInPaths, needDaemonReload, isLoaded } = await link.show(unit);
  const isOurs = fragmentPath === unitFilePath(unit) && dropInPaths.includes(dropInPath(unit));
  return isOurs && isLoaded && !needDaemonReload;
}
