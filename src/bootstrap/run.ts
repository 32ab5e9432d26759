// What all steps of one run of bootstrap share: the cluster file, the state directory, and the report of changes and
// failures. A failure on one machine is reported, and the run goes on with the others; `forEachMachine` implements
// that.

import pLimit from "p-limit";
import type { Dial } from "../api/client/sender.ts";
import type { Workstation } from "../core/absence/workstation.ts";
import type { Backup } from "../core/cluster/snapshot-file.ts";
import { scaleTimeout } from "../core/machine/ssh/lifetime.ts";
import { type Clock, sleep } from "../util/clock.ts";
import { describeError, FlotillaError, hasCode } from "../util/error.ts";
import type { ClusterFile } from "./cluster-file.ts";
import type { KnownHosts, Login, NamedKeys, SystemLogin } from "./login.ts";
import type { StateDirectory } from "./state-dir.ts";
import type { TargetMachine } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

/** The subject of a line: the name of a machine in cluster.toml, or "cluster". */
type About = string;

/** `unit`: the warning concerns this unit. */
type Warning = MachineProblem & { readonly unit?: string };

/** The changes and failures of bootstrap. */
export interface Report {
  /** Reports a change. In a dry run the change was not made. */
  changed(about: About, what: string): void;
  warn(about: About, problem: Warning): void;
  fail(about: About, problem: MachineProblem): void;
  hasFailed(about: About): boolean;
  readonly changes: readonly { readonly about: About; readonly what: string }[];
  readonly warnings: readonly ({ readonly about: About } & Warning)[];
  readonly failures: readonly ({ readonly about: About } & MachineProblem)[];
}

/** Collects all reports, and prints each one at once. */
export function createReport(say: (line: string) => void, width: number): Report {
  const changes: { about: About; what: string }[] = [];
  const warnings: ({ about: About } & Warning)[] = [];
  const failures: ({ about: About } & MachineProblem)[] = [];
  const tell = (about: About, text: string) => say(`${about.padEnd(width)}  ${text}`);

  const explain = (about: About, label: string, { message, hint, commands = [] }: MachineProblem): void => {
    tell(about, `${label} ${message}`);
    if (hint) tell(about, `${" ".repeat(label.length)} ${hint}`);

    // Without the machine's name, so that they can be pasted.
    for (const command of commands) say(`    ${command}`);
  };

  return {
    changes,
    warnings,
    failures,
    changed: (about, what) => {
      changes.push({ about, what });
      tell(about, what);
    },
    warn: (about, problem) => {
      // A rotation of keys visits the machines several times, and finds the same warnings each time.
      if (warnings.some((known) => known.about === about && known.message === problem.message)) return;
      warnings.push({ about, ...problem });
      explain(about, "Warning:", problem);
    },
    fail: (about, problem) => {
      failures.push({ about, ...problem });
      explain(about, "Failed:", problem);
    },
    hasFailed: (about) => failures.some((failure) => failure.about === about),
  };
}

const isTimeout = (error: unknown): boolean => hasCode(error, "timeout");
const timeoutHint = "if the machine is slow, run the command again with a longer --ssh-timeout";

export const problemOfError = (error: unknown): MachineProblem => ({
  message: describeError(error),
  hint:
    (error instanceof FlotillaError ? error.hint : undefined) ?? (isTimeout(error) ? timeoutHint : undefined),
});

/** Keys that --rotate replaces although they are still valid. `ca` includes the certificates. */
export const rotations = ["certificates", "ca", "ssh-keys", "mesh-keys"] as const;
export type Rotation = (typeof rotations)[number];

/** A login to the host through which the operator reaches the machines. */
export interface Jump {
  readonly dial: Dial;
  /** The ProxyCommand with which the system's ssh uses the login. */
  readonly proxyCommand: string;
}

/** The context of one run of bootstrap. */
export interface Run {
  readonly file: ClusterFile;
  readonly state: StateDirectory;
  readonly keys: NamedKeys;
  logInWithSsh(run: Run, login: SystemLogin): Promise<Omit<Login, "machine">>;
  configuredKnownHosts(target: SystemLogin["target"]): KnownHosts;
  /** Also finds machines that cluster.toml no longer lists. */
  readonly workstation: Workstation;
  /** `public_address` as an earlier run on this host has read it, for a machine that cluster.toml no longer lists. */
  savedPublicAddress(address: string): string | undefined;
  /** Read before ~/.ssh/known_hosts. */
  readonly knownHostsFile: string | undefined;
  readonly jump: Jump | undefined;
  readonly report: Report;
  readonly clock: Clock;
  /** The longer of --ssh-timeout and the TTL in the cluster file. All timeouts grow with it. */
  readonly patienceMs: number;
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
  readonly isDry: boolean;
  /** The state of another cluster. This cluster is founded with it. */
  readonly restore: Backup | undefined;
  /** The state directory is lost, and is rebuilt from the members. */
  readonly isRecovering: boolean;
  /** The quorum is lost for good, and the cluster continues from the surviving members. */
  readonly isRescuing: boolean;
  readonly rotated: ReadonlySet<Rotation>;
  /** Replace the hints of the machines' errors, by error code. */
  readonly hints?: Readonly<Record<string, string>>;
  progress(text: string): void;
  /** Asks the user; false without a terminal. */
  confirm(question: string): Promise<boolean>;
  /** Asks whether machines are off. Without a terminal, the word `off` on the standard input agrees, but --yes does not. */
  vouch(question: string): Promise<boolean>;
  /** The command that has started this run, for a shell. */
  readonly commandLine: string;
}

/** The machines for which no failure has been reported so far. */
export const withoutFailed = <One extends TargetMachine>({ report }: Run, targets: readonly One[]): One[] =>
  targets.filter(({ machine }) => !report.hasFailed(machine.name));

/** How many machines are worked on at once. */
const AT_ONCE_MAX = 16;

/**
 * Runs `work` for many machines at once. A failure is reported, and the others go on. The result has only the successes.
 * Rejects only when the run is aborted.
 */
export async function forEachMachine<Item extends { readonly machine: { readonly name: string } }, Result>(
  { report, signal, hints }: Run,
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const inTurn = pLimit(AT_ONCE_MAX);
  const results = items.map((item) =>
    inTurn(async () => {
      signal.throwIfAborted();
      try {
        return [await work(item)];
      } catch (error) {
        signal.throwIfAborted();
        const hint = error instanceof FlotillaError ? hints?.[error.code] : undefined;
        report.fail(item.machine.name, { ...problemOfError(error), ...(hint && { hint }) });
        return [];
      }
    }),
  );

  return (await Promise.all(results)).flat();
}

const ATTEMPTS_MAX = 3;

/** For steps that are safe to repeat. The connection is still alive after such a timeout, so the machine is probably only slow. */
export async function retryOnTimeout<Result>(
  { signal }: Pick<Run, "signal">,
  step: () => Promise<Result>,
): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await step();
    } catch (error) {
      if (!isTimeout(error) || attempt === ATTEMPTS_MAX) throw error;
      signal.throwIfAborted();
    }
  }
}

const pollMs = 250;

/** Calls `ask` until it returns an answer. An error counts as "not yet". Rejects with "timed-out", with the last error as the cause. */
export async function waitFor<Answer>(
  run: Pick<Run, "clock" | "signal" | "patienceMs">,
  limit: { readonly ms: number; readonly message: string; readonly hint: string },
  ask: () => Promise<Answer | undefined>,
): Promise<Answer> {
  const giveUpAtMs = run.clock.now() + scaleTimeout(limit.ms, run);
  for (;;) {
    let cause: unknown;
    try {
      const answer = await ask();
      if (answer !== undefined) return answer;
    } catch (error) {
      cause = error;
    }

    run.signal.throwIfAborted();
    if (run.clock.now() >= giveUpAtMs) {
      throw new FlotillaError("timed-out", limit.message, { hint: limit.hint, cause });
    }

    await sleep(run.clock, pollMs);
  }
}
