import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { CommandResult } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { type Driver, volumeDirectory } from "../options/volume.ts";
import { type CopiesAnswer, parseCopies } from "../state/copy-report.ts";
import { drivers, findDriver } from "./drivers.ts";

/** A question to the driver of a mount's volume. */
export interface DriverQuestion {
  readonly mount: string;
  readonly driver: Driver;
  readonly limitS: number;
  /** For "copies": the copies that the members have agreed are not whole. */
  readonly stale?: readonly string[];
}

/** A driver's output is cut here. */
const OUTPUT_BYTES_MAX = 16_384;
/** How much later than the machine itself we give up, in milliseconds. */
const GRACE_MS = 2_000;

/** Asks the driver for the copies of its volume; see docs/reference/drivers.md. Never rejects. */
export async function askCopies(connection: Connection, question: DriverQuestion): Promise<CopiesAnswer> {
  try {
    const more = ["", "", "", question.stale?.join(" ") ?? ""];
    return understand(await runDriver(connection, "copies", question, more), question);
  } catch (error) {
    if (connection.life.reason) return { kind: "unable" };
    const { code } = error instanceof FlotillaError ? error : { code: "" };
    if (code === "timeout") return failed("driver-timeout", tooLong(question));
    if (code === "output-too-long")
      return failed("driver-nonsense", saidNonsense(question, "the output is too long"));
    return { kind: "unable" };
  }
}

/** The last line of stderr is for people. */
export function understand(
  { exitCode, stdout, stderr }: CommandResult,
  question: DriverQuestion,
): CopiesAnswer {
  const { name, volume } = question.driver;
  const said = stderr.trim().split("\n").at(-1) ?? "";
  switch (exitCode) {
    case 0:
      try {
        return { kind: "told", copies: parseCopies(stdout) };
      } catch (error) {
        return failed("driver-nonsense", saidNonsense(question, describeError(error)));
      }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${said}`);
    case 4:
      return { kind: "silent" };
    case driverMissing:
      return failed("driver-missing", `driver ${name} is not installed on the machine`);
    case stillRunning:
      return failed("driver-timeout", `driver ${name} is still running the previous replica status query`);
    case undefined:
    case tookTooLong:
      return failed("driver-timeout", tooLong(question));
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not report the replicas of volume ${volume} (exit status ${exitCode}): ${said}`,
      );
  }
}

/**
 * Calls the machine's own driver, or the one of that name that comes with Flotilla. `timeout` kills it on the machine, even
 * if the connection is lost.
 */
export function runDriver(
  connection: Connection,
  verb: string,
  question: DriverQuestion,
  more: readonly string[] = [],
): Promise<CommandResult> {
  const { mount, driver, limitS } = question;
  return runScript(connection, {
    shell: "bash",
    text: askScript,
    name: "flotilla-ask",
    args: [verb, driver.name, driver.volume, mount, String(limitS), drivers[driver.name] ?? "", ...more],
    limitMs: limitS * 1_000 + GRACE_MS,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
}

const failed = (code: string, message: string): CopiesAnswer => ({
  kind: "failed",
  problem: { code, message },
});
const tooLong = ({ driver, limitS }: DriverQuestion): string =>
  `driver ${driver.name} timed out after ${limitS} s querying the replicas of volume ${driver.volume} and was killed`;
const saidNonsense = ({ driver }: DriverQuestion, what: string): string =>
  `driver ${driver.name} returned an invalid replica status for volume ${driver.volume}: ${what}`;

/** Exit statuses of the script itself. Those of a driver are lower. */
export const driverMissing = 121;
export const stillRunning = 122;
export const tooLate = 120;
export const stillMounted = 123;
/** The status of timeout(1) after it has killed the driver's process group. */
export const tookTooLong = 137;

/**
 * Asks a driver something over SSH: `VERB DRIVER VOLUME MOUNT SECONDS TEXT [OWNER BOOT UNTIL STALE]`. TEXT is the driver
 * if it comes with Flotilla, else empty. UNTIL is the time limit on the machine's clock, in centiseconds. A second question
 * of one kind is refused while the first still runs, even if nothing can kill that. A volume that is mounted on this machine
 * is not detached from it.
 */
export const askScript = shellScript("features/volumes/scripts/ask.sh", {
  VOLUME_DIRECTORY: volumeDirectory,
  FIND_DRIVER: findDriver,
  TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
  DRIVER_MISSING: driverMissing,
  STILL_RUNNING: stillRunning,
  TOO_LATE: tooLate,
  STILL_MOUNTED: stillMounted,
});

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
