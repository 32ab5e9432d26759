import { FlotillaError } from "../../../util/error.ts";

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
