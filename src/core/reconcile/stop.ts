import { type Clock, sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { notesSetup } from "../lease/drop-in.ts";
import { delayClassIn, namesOf } from "../lease/paths.ts";
import type { JobResult, MachineLink } from "../machine/link.ts";
import { unescapePath } from "../unit/escape.ts";
import { isTemplate, type ObservedUnits } from "./observed-units.ts";
import { isGuarded, isRunning } from "./plan.ts";

/** Generations count from 1. */
const NOT_STARTED = 0;
/** How long to ask: a container daemon ends what it started shortly after its client, and answers late while it is busy. */
const GONE_MS_MAX = 5_000;
const ASK_AGAIN_MS = 200;
/** So many users of a mount are named. */
const USERS_MAX = 5;

/**
 * Stops a unit on one machine. Resolves only when the stop is a proof: systemd reports that the unit is down, and nothing
 * of it is left (lease.md, D). Rejects with "mount-busy", "unit-not-stopped", "unit-outside", "job-...".
 */
export function createStop(
  clock: Clock,
  link: MachineLink,
  sight: ObservedUnits,
): (unit: string) => Promise<void> {
  const isGone = async (unit: string): Promise<boolean> => {
    const endMs = clock.now() + GONE_MS_MAX;
    while (!(await link.isGone(unit))) {
      if (clock.now() >= endMs) return false;
      await sleep(clock, ASK_AGAIN_MS);
    }
    return true;
  };
  /** A container daemon's client ends what it started only if it ends in an orderly way (lease.md, "What escapes"). */
  const expectGone = async (unit: string): Promise<void> => {
    const why = (await link.wasKilled(unit))
      ? "the unit was killed with SIGKILL"
      : (await isGone(unit))
        ? undefined
        : "its container is still running, or has no --name to check it by";
    if (why !== undefined)
      throw stepFailed(
        unit,
        "unit-outside",
        `a process that the unit started outside its cgroup may still be running: ${why}`,
        "stop the process and reboot the machine; only a reboot proves that the process is gone",
      );
    sight.note(unit, { isOutside: false });
  };
  /** Stops what systemd started from a template for connections. Instances that the cluster knows have their own files. */
  const stopInstances = async (template: string): Promise<void> => {
    const instances = (await link.instances(template)).filter((unit) => !sight.has(unit));
    await Promise.all(
      instances.map(async (unit) => expectDone("stop", unit, await link.stop(unit).catch(doneIfUnknown))),
    );
  };
  const stop = async (unit: string): Promise<void> => {
    if (isTemplate(unit)) return stopInstances(unit);
    // If the unit is wanted again it needs a new start, which a new generation gives an exclusive unit. Noted first, because the
    // stop may be the last thing that this connection does.
    if (!isGuarded(sight.of(unit))) {
      await link.markStarted(unit, NOT_STARTED);
      if (sight.has(unit)) sight.note(unit, { started: NOT_STARTED });
    }
    expectDone("stop", unit, await link.stop(unit).catch(doneIfUnknown));
    const [state] = await link.states([unit]);
    if (state) sight.noteState(state);
    if (state && isRunning(state))
      throw stepFailed(unit, "unit-not-stopped", `the unit is still ${state.active} after being stopped`);
    if (await link.hasProcesses(unit))
      throw stepFailed(unit, "unit-not-stopped", "processes remain after the unit was stopped");
    if (sight.of(unit).isOutside) await expectGone(unit);
    if (notesSetup(sight.of(unit).dropIn) && !(await link.isGone(unit)))
      throw stepFailed(
        unit,
        "unit-outside",
        "resources that the unit set up may remain, because its ExecStop= or ExecStopPost= failed",
        `see \`journalctl -u ${unit}\` on the machine; clean up manually and confirm with \`echo down >${namesOf(delayClassIn(sight.of(unit).dropIn)).setupDirectory}/${unit}\` there, or reboot the machine`,
      );
  };
  return (unit) =>
    stop(unit).catch(async (error) => {
      throw unit.endsWith(".mount") ? await explainBusy(link, unit, error) : error;
    });
}

/** Only the users of a busy mount can free it, so the error names them. */
async function explainBusy(link: MachineLink, unit: string, error: unknown): Promise<unknown> {
  if (!(error instanceof FlotillaError) || error.code !== "job-failed") return error;
  const path = unescapePath(unit.slice(0, -".mount".length)) ?? "";
  const users = await link.mountUsers(path);
  if (users.length === 0) return error;
  const more = users.length > USERS_MAX ? ` and ${users.length - USERS_MAX} more` : "";
  const named = users.slice(0, USERS_MAX).join(", ");
  return stepFailed(
    unit,
    "mount-busy",
    `${path} is in use by ${named}${more}`,
    "stop the processes that use the mount",
  );
}

/** A unit that systemd does not know needs no stop. */
function doneIfUnknown(error: unknown): JobResult {
  if (error instanceof FlotillaError && error.code === "systemd-no-such-unit") return "done";
  throw error;
}

function expectDone(verb: string, unit: string, result: JobResult): void {
  if (result === "done" || result === "skipped") return;
  throw stepFailed(unit, `job-${result}`, `systemd ${verb} job finished with result "${result}"`);
}

export const stepFailed = (unit: string, code: string, message: string, hint?: string): FlotillaError =>
  new FlotillaError(code, message, { at: unit, hint });
