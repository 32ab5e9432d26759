import type { MachineLink } from "../../../core/machine/link.ts";
import type { CommandResult } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { driverMissing, stillMounted, stillRunning, tookTooLong, tooLate } from "./ask-script.ts";
import { type DriverQuestion, runDriver } from "./driver.ts";

/** `owner` asks who has the volume; `detach` takes it from OWNER, whose release is proven. */
export type DriverCall =
  | { readonly verb: "owner" }
  | { readonly verb: "detach"; readonly owner: string; readonly until: ClockDeadline };

/** A moment on a machine's own clock (CLOCK_BOOTTIME), in centiseconds. It has no meaning in another boot. */
export interface ClockDeadline {
  readonly bootId: string;
  readonly atCs: number;
}

/** So many seconds after the last known time of a machine's clock. */
export const deadlineOf = (
  { inventory: { bootId }, reading }: Pick<MachineLink, "inventory" | "reading">,
  seconds: number,
): ClockDeadline => ({ bootId, atCs: reading.machineCs + 100 * seconds });

/** `unable`: another machine may succeed; `unknown`: the call has begun there, and may not have ended. */
export type DriverAnswer =
  | { readonly kind: "done"; readonly said: string }
  | { readonly kind: "failed"; readonly code: string; readonly message: string }
  | { readonly kind: "unable" }
  | { readonly kind: "unknown" };

/** Calls a driver for a volume that its unit has not attached; docs/reference/drivers.md has the contract. Never rejects. */
export async function callDriver(
  connection: Connection,
  question: DriverQuestion,
  call: DriverCall,
): Promise<DriverAnswer> {
  const more = call.verb === "detach" ? [call.owner, call.until.bootId, String(call.until.atCs)] : [];
  try {
    return understandCall(await runDriver(connection, call.verb, question, more), question, call);
  } catch (error) {
    if (call.verb === "detach") return { kind: "unknown" };
    const isNonsense = error instanceof FlotillaError && error.code === "output-too-long";
    return isNonsense
      ? { kind: "failed", code: "driver-failed", message: describeError(error) }
      : { kind: "unable" };
  }
}

/** The last line of stderr is for people. */
export function understandCall(
  { exitCode, stdout, stderr }: CommandResult,
  { driver: { name, volume }, limitS }: DriverQuestion,
  { verb }: DriverCall,
): DriverAnswer {
  const said = stderr.trim().split("\n").at(-1) ?? "";
  const tell = verb === "owner" ? "determine the owner of" : verb;
  const failed = (code: string, message: string) => ({ kind: "failed", code, message }) as const;
  switch (exitCode) {
    case 0: {
      const word = stdout.trim();
      const isNonsense = verb === "owner" && /\s/.test(word);
      return isNonsense
        ? failed(
            "driver-failed",
            `driver ${name} returned an invalid owner for volume ${volume}: expected a single word`,
          )
        : { kind: "done", said: word };
    }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${said}`);
    case 3:
      return failed(
        "volume-held",
        `driver ${name} cannot ${tell} volume ${volume}, which is in use: ${said}`,
      );
    case stillMounted:
      return failed("volume-busy", `volume ${volume} is still mounted on the machine`);
    case driverMissing:
      return { kind: "unable" };
    // An earlier call has not ended, or a signal ended the script.
    case stillRunning:
    case undefined:
      return { kind: verb === "detach" ? "unknown" : "unable" };
    case tooLate:
      return failed("driver-timeout", `the deadline expired before the machine could run driver ${name}`);
    case tookTooLong:
      return failed(
        "driver-timeout",
        `driver ${name} timed out after ${limitS} s trying to ${tell} volume ${volume}`,
      );
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not ${tell} volume ${volume} (exit status ${exitCode}): ${said}`,
      );
  }
}
