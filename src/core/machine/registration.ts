// A machine obeys one leader at a time. A new leader first registers there, which ends the connections of all earlier
// ones (docs/internals/lease.md). To save time, it uses the session that it prepared while it was still a follower.

import type { Clock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import type { PreparedConnection } from "./prepared-session.ts";
import { openSession, type Session } from "./session.ts";
import { closedByUs } from "./ssh/lifetime.ts";

export interface RegistrationOptions {
  readonly cluster: string;
  /** The Raft term in which we lead. */
  readonly epoch: number;
  /** Numbers the attempts within that term. An abandoned attempt may still arrive, so no number is used twice. */
  readonly nextSeq: () => number;
  /** Another cluster that the machine may have obeyed until now. */
  readonly givenUp?: string | null;
  readonly clock: Clock;
  /** The minimum time limit for each answer, in milliseconds. */
  readonly patienceMs?: number;
}

export interface Registered {
  readonly connection: PreparedConnection;
  readonly session: Session;
}

/** Registers, which ends all older connections. */
export async function register(
  connection: PreparedConnection,
  options: RegistrationOptions,
): Promise<Registered> {
  const { cluster, epoch, nextSeq, givenUp } = options;
  connection.channel.write(`${cluster} ${epoch} ${nextSeq()} ${givenUp ?? ""}\n`);
  return { connection, session: await openSession(connection.channel, connection) };
}

/** How long a prepared session is tried alone. More logins would only burden a new leader that is merely busy. */
const headStartMs = ({ patienceMs = 0 }: RegistrationOptions): number => Math.max(1_200, patienceMs / 6);

/**
 * Registers over a prepared session. That may be dead after a power cut, or be waiting for TCP to retransmit, so a new login competes
 * with it if it is late. After a failure the caller aborts `attempt`, which closes both.
 */
export async function registerOverPrepared(
  prepared: PreparedConnection,
  logIn: (signal: AbortSignal) => Promise<PreparedConnection>,
  options: RegistrationOptions,
  attempt: AbortSignal,
): Promise<Registered> {
  const rival = new AbortController();
  attempt.addEventListener("abort", () => rival.abort());

  let cancel = (): void => {};
  const late = new Promise<undefined>((resolve) => {
    cancel = options.clock.after(headStartMs(options), () => resolve(undefined));
  });

  const first = register(prepared, options).catch((error) => {
    if (error instanceof FlotillaError && error.code.startsWith("machine-")) return undefined;
    throw error;
  });

  const punctual = await Promise.race([first, late]).finally(cancel);
  if (punctual) return punctual;

  const second = logIn(rival.signal);
  const winner = await Promise.race([
    first.then(async (registered) => registered ?? (await second)),
    second.catch(async (error) => (await first) ?? Promise.reject(error)),
  ]);

  if ("session" in winner) {
    rival.abort();
    return winner;
  }

  prepared.life.end(closedByUs(prepared.at));
  return register(winner, options);
}
