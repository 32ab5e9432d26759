// The log of a run. A failure may depend on timing and never recur, so its evidence must not depend on the terminal.
import { openSync, rmSync, writeSync } from "node:fs";
import { constants, tmpdir } from "node:os";

export interface Log {
  /** Writes a line to the file and to the terminal. */
  readonly print: (line: string) => void;
  /** Writes a line to the file only. */
  readonly record: (line: string) => void;
  /** Ends a run that cannot continue. */
  readonly abort: (error: Error) => never;
}

/**
 * Opens the file, which is removed only if the process exits with status 0. Lines are written at once, so that they also
 * survive SIGKILL. `summary` gives the last line of a complete run.
 */
export function openLog(seed: number, replay: string, summary: () => string): Log {
  const path = `${tmpdir()}/flotilla-soak-${seed}-${process.pid}.log`;
  const file = openSync(path, "wx");
  let cause: string | undefined;
  const record = (line: string) => void writeSync(file, `${new Date().toISOString()} ${line}\n`);

  const print = (line: string) => {
    record(line);
    console.log(line);
  };

  const noteError = (error: unknown) => {
    record(String((error instanceof Error && error.stack) || error));
    cause = error instanceof Error ? error.message : String(error);
  };

  record(`seed ${seed}; repeat the run: ${replay}`);
  print(`soak: logging to ${path}`);
  process.on("uncaughtExceptionMonitor", noteError);

  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(name, () => {
      cause = name;
      process.exit(128 + constants.signals[name]);
    });
  }

  process.once("exit", (status) => {
    if (status !== 0) print(`soak: the log is kept in ${path}`);
    print(summary());

    // After the counts, so that the last line of an aborted run does not look like a success.
    if (cause !== undefined) print(`soak: aborted: ${cause}`);
    if (status === 0) rmSync(path);
  });

  const abort = (error: Error) => {
    noteError(error);
    return process.exit(1);
  };

  return { print, record, abort };
}
