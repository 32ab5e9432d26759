// A leader that reconnects too eagerly can be locked out by a machine's firewall or sshd, which would prolong the
// outage. This file paces the connections to each machine, so that they stay below the common rate limits.

import pLimit from "p-limit";
import type { Clock } from "../../../util/clock.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import type { ReachResult } from "../probes/ssh-port.ts";
import type { Target } from "./ssh.ts";

type Endpoint = Pick<Target, "address" | "port">;

/**
 * Paces all connections of one member to each machine, so that retries cannot keep a rate limit tripped. The model is
 * `ufw limit`, which rejects the sixth connection in 30 s and counts each rejected one twice. A rejection looks like a stopped
 * sshd, so retries stay fast at first. A machine that does not answer at all is never paced: it is off, or cut off.
 */
export interface Budget {
  /**
   * Runs `logIn`, or rejects with the last failure if the next attempt is not yet due. A leader passes its `epoch`. A lease
   * depends on its login, so neither other logins nor failures from before its own series of attempts delay it.
   */
  attempt<T>(to: Endpoint, logIn: () => Promise<T>, epoch?: number): Promise<T>;
  /** Ends the pacing of logins to a machine that is known to work again. */
  forgetFailures(to: Endpoint): void;
  /** Runs `send`, or repeats the last result for a machine that is probed repeatedly. A silence is never repeated. */
  probe(to: Endpoint, send: () => Promise<ReachResult | undefined>): Promise<ReachResult | undefined>;
  /** Whether a login that can wait would leave room for one that cannot. */
  hasSpare(to: Endpoint): boolean;
}

const WINDOW_MS = 30_000;
const SPARE_COUNT_MAX = 3;

/**
 * By default, sshd drops connections at random while ten others have not yet logged in (MaxStartups). Many `apply` commands at
 * once exceeded that. The other five are left to the leases, the other members and the operators.
 */
const SIMULTANEOUS_MAX = 5;

/** Attempts are not paced for this long, which covers a restart of sshd and the end of a boot. */
const UNPACED_MS = 15_000;
const UNPACED_FAILURES = 5;

/** At most two earlier attempts are then within the window. */
const PACE_MS = 11_000;

/** For stricter limits, such as four connections in a minute. */
const SLOW_PACE_MS = 31_000;
const SLOW_AFTER_MS = 120_000;

/** Probes wait this much longer than logins, so that they never take a login's turn. */
const PROBE_LAG_MS = 9_000;

interface Account {
  readonly inTurn: <T>(logIn: () => Promise<T>) => Promise<T>;
  /** When the machine answered, with two entries for a rejection. Only the latest matter. */
  counted: number[];
  answer: { readonly atMs: number; readonly result: ReachResult } | undefined;
  /** Consecutive logins that the machine answered, but that failed. */
  failing: { readonly sinceMs: number; readonly count: number; readonly error: unknown } | undefined;
  /** The epoch of the leader that has been trying since the last successful login. */
  epoch: number | undefined;
  probing: { readonly sinceMs: number; readonly lastMs: number } | undefined;
}

export function createBudget(clock: Clock): Budget {
  const accounts = new Map<string, Account>();

  const accountOf = ({ address, port }: Endpoint): Account => {
    const key = `${address} ${port}`;
    const account = accounts.get(key) ?? {
      inTurn: pLimit(SIMULTANEOUS_MAX),
      counted: [],
      answer: undefined,
      failing: undefined,
      epoch: undefined,
      probing: undefined,
    };

    accounts.set(key, account);
    if (answerAgeMs(account) > 2 * SLOW_PACE_MS) account.failing = undefined;
    return account;
  };

  const answerAgeMs = ({ answer }: Account): number =>
    clock.now() - (answer?.atMs ?? Number.NEGATIVE_INFINITY);

  const note = (account: Account, result: ReachResult): void => {
    const atMs = clock.now();
    if (result === "silence") {
      account.answer = account.failing = undefined;
    } else {
      account.answer = { atMs, result };
      account.counted = [
        ...account.counted.slice(-SPARE_COUNT_MAX),
        atMs,
        ...(result === "packet" ? [atMs] : []),
      ];
    }
  };

  /** The least time between two logins; 0 if they are not paced. */
  const paceMs = ({ failing }: Account): number => {
    if (!failing || failing.count < UNPACED_FAILURES) return 0;

    const lastsMs = clock.now() - failing.sinceMs;
    if (lastsMs < UNPACED_MS) return 0;
    return lastsMs >= SLOW_AFTER_MS && resultOf(failing.error) === "packet" ? SLOW_PACE_MS : PACE_MS;
  };

  return {
    attempt: async (to, logIn, epoch) => {
      const account = accountOf(to);
      if (epoch !== undefined && epoch !== account.epoch) {
        Object.assign(account, { epoch, failing: undefined });
      }

      if (answerAgeMs(account) < paceMs(account)) throw explainPacing(account.failing?.error);

      try {
        const done = await (epoch === undefined ? account.inTurn(logIn) : logIn());
        note(account, "banner");
        account.failing = account.epoch = undefined;
        return done;
      } catch (error) {
        if (hasCode(error, "aborted")) throw error;

        const { sinceMs = clock.now(), count = 0 } = account.failing ?? {};
        account.failing = { sinceMs, count: count + 1, error };
        note(account, resultOf(error));
        throw paceMs(account) > 0 ? explainPacing(error) : error;
      }
    },
    forgetFailures: (to) => {
      accountOf(to).failing = undefined;
    },
    probe: async (to, send) => {
      const account = accountOf(to);
      const { probing } = account;
      const lastMs = clock.now();

      // The first probes decide about handovers, so they are always real.
      const sinceMs = probing && lastMs - probing.lastMs < UNPACED_MS ? probing.sinceMs : lastMs;
      account.probing = { sinceMs, lastMs };

      const isRecent = answerAgeMs(account) < Math.max(PACE_MS, paceMs(account)) + PROBE_LAG_MS;
      if (lastMs - sinceMs >= UNPACED_MS && isRecent) return account.answer?.result;

      const result = await send();
      if (result) note(account, result);
      return result;
    },
    hasSpare: (to) =>
      accountOf(to).counted.filter((atMs) => clock.now() - atMs <= WINDOW_MS).length <= SPARE_COUNT_MAX,
  };
}

/** What a probe would have found in place of this failed login. */
function resultOf(error: unknown): ReachResult {
  const code = error instanceof FlotillaError ? error.code : "";
  if (code === "machine-silent") return "silence";
  if (code !== "machine-unreachable") return code === "machine-locked-out" ? "packet" : "banner";

  return /ECONNREFUSED|ECONNRESET/.test(describeError(error)) ? "packet" : "silence";
}

/** Whether a connection failed without any packet from the machine. */
export const isSilence = (error: unknown): boolean => resultOf(error) === "silence";

function explainPacing(error: unknown): unknown {
  if (!hasCode(error, "machine-unreachable")) return error;

  const causes = "sshd is down, or a rate limit (ufw limit, fail2ban, MaxStartups) rejects this member";
  return new FlotillaError(error.code, `${error.message}; ${causes}, so retries are slowed down`, {
    at: error.at,
  });
}

const firstDelayMs = 50;
const delayMaxMs = 3_000;

/** While a FailoverDelay= runs, the wait for the next attempt adds to the interruption. */
const urgentMaxMs = 400;

/**
 * OpenSSH 9.8 and later blocks an address with more than 15 s of penalties, even for minutes. These are the penalties of a
 * login that ends so, in milliseconds. They expire over time.
 */
const penaltyMs: Readonly<Record<string, number>> = {
  "machine-auth-failed": 5_000,
  "machine-ssh-failed": 1_000,
  "machine-disconnected": 1_000,
};

/** The first attempts get no such delay, because the machine may be starting. */
const unpunished = 2;

/** How many attempts in a row have failed, and the code of the last error. */
export interface Failures {
  readonly count: number;
  readonly code: string;
}

/** After a connection that worked. */
export const noFailures: Failures = { count: 0, code: "" };

export const oneMore = ({ count }: Failures, error: unknown): Failures => ({
  count: count + 1,
  code: error instanceof FlotillaError ? error.code : "",
});

/** How long to wait before the next attempt. Doubles up to 3 s; half of it is random (`random` in [0, 1)), so that machines spread out. */
export function reconnectDelayMs({ count, code }: Failures, random: number, isUrgent = false): number {
  const full = Math.min(isUrgent ? urgentMaxMs : delayMaxMs, firstDelayMs * 2 ** Math.min(count, 30));
  const leastMs = count > unpunished ? (penaltyMs[code] ?? 0) : 0;
  return Math.max(leastMs, full * (0.5 + random / 2));
}
