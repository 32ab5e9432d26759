// A volume driver is a program on the machines that creates, attaches and detaches one kind of storage. This file calls
// a driver over SSH for the leader, and turns its exit status into an answer. It also lists the drivers that come with
// Flotilla. docs/reference/drivers.md is the contract between the two sides.

import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { CommandResult } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { type Driver, volumeDirectory } from "../options.ts";
import { type CopiesAnswer, parseCopies } from "../state/replicas.ts";

/**
 * An image file in a directory that all machines share, and where flock works across them. A file beside it records its
 * owner: machine, boot and device. A loop device of an earlier boot is never used again, because its cache is old.
 */
export const loopDriver = shellScript("features/volumes/scripts/drivers/loop.sh");

/**
 * Amazon's block storage, through its command line. Its API refuses a second attachment. A tag maps an instance to its
 * machine id, so that `owner` can name the machine. It counts only while the volume is attached to that instance.
 */
export const ebsDriver = shellScript("features/volumes/scripts/drivers/ebs.sh");

/**
 * A replicated volume of GlusterFS. Nothing is attached, and any of its servers can report on the copies. The bricks that
 * have an entry list it for healing; the brick that lacks it lists it only if it was being written there. A brick of this
 * machine also records in its extended attributes which bricks it blames.
 */
export const glusterDriver = shellScript("features/volumes/scripts/drivers/gluster.sh");

/**
 * A DRBD resource: its primary has the volume. DRBD never makes two machines primary that see each other. While they do
 * not, only a proof counts, and what this machine knows about itself. The driver never forces anything.
 *
 * No write is lost: a machine writes alone only after the cluster has agreed that the peer's copy is old, and the peer then
 * does not get the volume. A primary that loses its peer waits for that agreement (`fence-peer` of
 * the resource, in docs/reference/drivers.md), and so does `attach` while there is no peer.
 */
export const drbdDriver = shellScript("features/volumes/scripts/drivers/drbd.sh", {
  TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
});

/**
 * The drivers that come with Flotilla. Machines may have others, which `findDriver` looks for. docs/reference/drivers.md says
 * what a driver is asked and what its exit statuses mean.
 */
export const drivers: Readonly<Record<string, string>> = {
  loop: loopDriver,
  ebs: ebsDriver,
  gluster: glusterDriver,
  drbd: drbdDriver,
};

/**
 * For scripts that call a driver. It sets $program (a path, or empty) and $interpreter, and exports what a driver gets in
 * its environment. It needs $driver, $mount, and $shipped: the path of a driver that comes with Flotilla.
 */
export const findDriver = shellScript("features/volumes/scripts/find-driver.sh").trimEnd();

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

/** How much longer than its own timeout the leader waits for a machine, in milliseconds. */
const GRACE_MS = 2_000;

/** Asks the driver for the copies of its volume; see docs/reference/drivers.md. Never rejects. */
export async function askCopies(connection: Connection, question: DriverQuestion): Promise<CopiesAnswer> {
  try {
    const more = ["", "", "", question.stale?.join(" ") ?? ""];
    return interpretCopies(await runDriver(connection, "copies", question, more), question);
  } catch (error) {
    if (connection.life.reason) return { kind: "unable" };

    const { code } = error instanceof FlotillaError ? error : { code: "" };
    if (code === "timeout") return failed("driver-timeout", timedOut(question));
    if (code === "output-too-long") {
      return failed("driver-nonsense", invalidStatus(question, "the output is too long"));
    }

    return { kind: "unable" };
  }
}

export function interpretCopies(
  { exitCode, stdout, stderr }: CommandResult,
  question: DriverQuestion,
): CopiesAnswer {
  const { name, volume } = question.driver;
  const message = lastLine(stderr);
  switch (exitCode) {
    case 0:
      try {
        return { kind: "reported", copies: parseCopies(stdout) };
      } catch (error) {
        return failed("driver-nonsense", invalidStatus(question, describeError(error)));
      }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${message}`);
    case 4:
      return { kind: "silent" };
    case driverMissing:
      return failed("driver-missing", `driver ${name} is not installed on the machine`);
    case stillRunning:
      return failed("driver-timeout", `driver ${name} is still running the previous replica status query`);
    case undefined:
    case tookTooLong:
      return failed("driver-timeout", timedOut(question));
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not report the replicas of volume ${volume} (exit status ${exitCode}): ${message}`,
      );
  }
}

/**
 * Calls the machine's own driver, or the one of that name that comes with Flotilla. `timeout` kills it on the machine, even
 * if the connection is lost.
 */
function runDriver(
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

/** A driver prints its error message on the last line of stderr. */
const lastLine = (stderr: string): string => stderr.trim().split("\n").at(-1) ?? "";

const failed = (code: string, message: string): CopiesAnswer => ({
  kind: "failed",
  problem: { code, message },
});

const timedOut = ({ driver, limitS }: DriverQuestion): string =>
  `driver ${driver.name} timed out after ${limitS} s querying the replicas of volume ${driver.volume} and was killed`;

const invalidStatus = ({ driver }: DriverQuestion, what: string): string =>
  `driver ${driver.name} returned an invalid replica status for volume ${driver.volume}: ${what}`;

/** Exit statuses of the script itself. Those of a driver are lower. */
export const driverMissing = 121;
const stillRunning = 122;
export const tooLate = 120;
const stillMounted = 123;

/** The status of timeout(1) after it has killed the driver's process group. */
export const tookTooLong = 137;

/**
 * Asks a driver something over SSH: `VERB DRIVER VOLUME MOUNT SECONDS TEXT [OWNER BOOT UNTIL STALE SIZE]`. TEXT is the driver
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

/** `owner` asks who has the volume; `detach` takes it from OWNER, whose release is proven; `create` creates it unless it exists. */
type DriverCall =
  | { readonly verb: "create"; readonly sizeBytes: number }
  | { readonly verb: "owner" }
  | { readonly verb: "detach"; readonly owner: string; readonly until: ClockDeadline };

/** A moment on a machine's own clock (CLOCK_BOOTTIME), in centiseconds. It has no meaning in another boot. */
interface ClockDeadline {
  readonly bootId: string;
  readonly atCs: number;
}

/** The deadline that is `seconds` after the last reading of a machine's clock. */
export const deadlineOf = (
  { inventory: { bootId }, reading }: Pick<MachineLink, "inventory" | "reading">,
  seconds: number,
): ClockDeadline => ({ bootId, atCs: reading.machineCs + 100 * seconds });

/** `unable`: another machine may succeed; `unknown`: the call has begun there, and may not have ended. */
export type DriverAnswer =
  | { readonly kind: "done"; readonly output: string }
  | { readonly kind: "failed"; readonly code: string; readonly message: string }
  | { readonly kind: "unable" }
  | { readonly kind: "unknown" };

/** Calls a driver for a volume that its unit has not attached; docs/reference/drivers.md has the contract. Never rejects. */
export async function callDriver(
  connection: Connection,
  question: DriverQuestion,
  call: DriverCall,
): Promise<DriverAnswer> {
  const more =
    call.verb === "detach" ? [call.owner, call.until.bootId, String(call.until.atCs)] : ["", "", ""];
  if (call.verb === "create") more.push("", String(call.sizeBytes));

  try {
    return interpretCall(await runDriver(connection, call.verb, question, more), question, call);
  } catch (error) {
    if (call.verb === "detach") return { kind: "unknown" };

    const isInvalid = hasCode(error, "output-too-long");
    return isInvalid
      ? { kind: "failed", code: "driver-failed", message: describeError(error) }
      : { kind: "unable" };
  }
}

function interpretCall(
  { exitCode, stdout, stderr }: CommandResult,
  { driver: { name, volume }, limitS }: DriverQuestion,
  { verb }: DriverCall,
): DriverAnswer {
  const message = lastLine(stderr);
  const action = verb === "owner" ? "determine the owner of" : verb;
  const failed = (code: string, message: string) => ({ kind: "failed", code, message }) as const;

  switch (exitCode) {
    case 0: {
      const word = stdout.trim();
      const isInvalid = verb === "owner" && /\s/.test(word);
      return isInvalid
        ? failed(
            "driver-failed",
            `driver ${name} returned an invalid owner for volume ${volume}: expected a single word`,
          )
        : { kind: "done", output: word };
    }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${message}`);
    case 3:
      return failed(
        "volume-held",
        `driver ${name} cannot ${action} volume ${volume}, which is in use: ${message}`,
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
        `driver ${name} timed out after ${limitS} s trying to ${action} volume ${volume}`,
      );
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not ${action} volume ${volume} (exit status ${exitCode}): ${message}`,
      );
  }
}
