// How a run of flotillactl ends. This file maps each error to an exit status, runs the clean-up, and tells the user
// after Ctrl-C or a timeout that the cluster continues with what was already requested.

import { FlotillaError } from "../util/error.ts";

/** The exit statuses of flotillactl. Scripts rely on them. */
export const exitCodes = {
  ok: 0,
  failed: 1,
  usage: 2,
  /** `status` found a unit that is not active. systemctl uses the same number. */
  notActive: 3,
  unreachable: 4,
  noQuorum: 5,
  timedOut: 6,
  /** `diff` and `apply --dry-run` found differences. */
  differs: 7,
  interrupted: 130,
} as const;

const byErrorCode: Readonly<Record<string, number>> = {
  usage: exitCodes.usage,
  "unit-not-active": exitCodes.notActive,
  "endpoint-unreachable": exitCodes.unreachable,
  "tunnel-failed": exitCodes.unreachable,
  "ssh-unreachable": exitCodes.unreachable,
  "ssh-timeout": exitCodes.unreachable,
  "ssh-auth-failed": exitCodes.unreachable,
  "ssh-lost": exitCodes.unreachable,
  "endpoint-lost": exitCodes.unreachable,
  "endpoint-permission": exitCodes.unreachable,
  "endpoint-untrusted": exitCodes.unreachable,
  "no-leader": exitCodes.noQuorum,
  "leadership-lost": exitCodes.noQuorum,
  "not-leader": exitCodes.noQuorum,
  "timed-out": exitCodes.timedOut,
  interrupted: exitCodes.interrupted,
};

export function exitCodeOf(error: unknown): number {
  return (error instanceof FlotillaError && byErrorCode[error.code]) || exitCodes.failed;
}

/** Whether the input is at fault, as opposed to the connection, the quorum or the time. */
export const isRefusal = (error: unknown): error is FlotillaError =>
  error instanceof FlotillaError && exitCodeOf(error) === exitCodes.failed;

export function usageError(message: string, hint?: string): FlotillaError {
  return new FlotillaError("usage", message, { hint });
}

const hooks: (() => void)[] = [];

/** Calls `run` when the command is done. For example, an open connection would keep the process alive. */
export const onExit = (run: () => void): void => void hooks.push(run);

export function runExitHooks(): void {
  for (const run of hooks.splice(0).reverse()) run();
}

/** An interruption whose message is more precise than that of any enclosing `tellOnInterrupt`. */
export class ExplainedInterruption extends FlotillaError {
  constructor(consequence: string, hint: string) {
    super("interrupted", `interrupted: ${consequence}`, { hint });
  }
}

/** After Ctrl-C, reports what was already requested, because the cluster continues with it. */
export async function tellOnInterrupt<T>(asked: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "interrupted") throw error;
    if (error instanceof ExplainedInterruption) throw error;

    throw new FlotillaError("interrupted", `interrupted: ${asked}`, {
      hint: "run flotillactl list-unit-files to check the state of the units",
    });
  }
}

/** Like `tellOnInterrupt`, but also after a timeout or a lost connection, which do not undo a committed change either. */
export const tellIfUnfinished = <T>(asked: string, work: Promise<T>): Promise<T> =>
  tellOnInterrupt(asked, work).catch((error: unknown) => {
    if (
      exitCodeOf(error) === exitCodes.failed ||
      !(error instanceof FlotillaError) ||
      error.code === "interrupted"
    ) {
      throw error;
    }

    const { code, message, at, cause } = error;
    throw new FlotillaError(code, message, { at, cause, hint: `${asked}; see flotillactl cluster status` });
  });
