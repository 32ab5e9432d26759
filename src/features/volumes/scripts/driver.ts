import { runScript } from "../../../core/machine/script.ts";
import type { CommandResult } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Driver } from "../options/volume.ts";
import { type CopiesAnswer, parseCopies } from "../state/copy-report.ts";
import { askScript, driverMissing, stillRunning, tookTooLong } from "./ask-script.ts";
import { drivers } from "./drivers/drivers.ts";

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
