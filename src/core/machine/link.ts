// A link is everything that the leader can do on one machine, over one SSH connection: the lease session (session.ts),
// systemd (systemd/), files (files/), and the scripts of the core and the features. If any part fails, the whole link
// ends, and the machine's controller makes a new one.

import pLimit from "p-limit";
import { FlotillaError, hasCode } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { hooksOf } from "../feature.ts";
import { openBus } from "./dbus/bus.ts";
import { type Files, guardedFiles, sudoFiles } from "./files/files.ts";
import { sftpFiles } from "./files/sftp.ts";
import { type PreparedConnection, prepareSession } from "./prepared-session.ts";
import { findMountUsers } from "./probes/probe.ts";
import { waitForPort } from "./probes/ssh-port.ts";
import { type RegistrationOptions, register, registerOverPrepared } from "./registration.ts";
import type { Registration, Session } from "./session.ts";
import { openBusChannel, openSftp } from "./ssh/channel.ts";
import { dropKeys } from "./ssh/keys.ts";
import { closedByUs } from "./ssh/lifetime.ts";
import type { Identity, Target } from "./ssh/ssh.ts";
import { type Connection, connectLimitMs, connectSsh, pinnedHostKey } from "./ssh/ssh.ts";
import { delayShutdown, type Shutdown, shutdownUnit, withSystemState } from "./systemd/shutdown.ts";
import { openSystemd, type Systemd } from "./systemd/systemd.ts";
import { advanceStamp } from "./systemd/timer-stamp.ts";
import { findPackagedUnits, verifyUnits } from "./systemd/verify.ts";

export type { Inventory } from "./probes/inventory.ts";
export type { Registration } from "./session.ts";
export type { JobResult } from "./systemd/systemd.ts";
export type { UnitState } from "./systemd/unit-state.ts";

/**
 * One machine that has accepted us as its leader. When any part of the connection fails, all of it ends. After `commands.retire`,
 * everything but `registration` behaves as if it had ended (lease.md, rule 24).
 */
export interface MachineLink extends Session, Systemd, Shutdown, MachineOperations {
  /** The registration that `onRegistered` got. */
  readonly registration: Registration;
  /** Its files must be on the machine: see `shutdownFiles`. */
  startShutdownUnit(): ReturnType<Systemd["start"]>;
  writeFiles: Files["write"];
  removeFiles: Files["remove"];
  readFiles: Files["read"];
  /** Resolves with the reason when the connection has ended. Never rejects. */
  readonly closed: Promise<FlotillaError>;
}

interface MachineOptions extends RegistrationOptions {
  readonly target: Target;
  readonly identity: Identity;
  readonly log: Log;
  readonly signal?: AbortSignal;
  /** A prepared session. Without one that is still open, it logs in first. */
  readonly login?: PreparedConnection | undefined;
  /** Called as soon as the machine has accepted the registration, before the other channels open. */
  readonly onRegistered?: (registration: Registration) => Promise<void>;
}

/** A leader must soon notice a machine that has stopped responding. In milliseconds. */
const SILENCE_MS = 2_000;

/** A silence is noticed up to a fifth early, and the connection should last as long as the lease. */
const SILENCE_PER_PATIENCE = 1.25;

/** Connects and registers. Rejects with "host-key-changed", "machine-...", "session-...", "timeout", "aborted". */
export async function connectMachine(options: MachineOptions): Promise<MachineLink> {
  const { target, clock, log, signal, login, patienceMs = 0 } = options;
  const startedAtMs = clock.now();
  const limitMs = Math.max(connectLimitMs, patienceMs);
  const attempt = new AbortController();
  const abort = (): void => attempt.abort();

  const logIn = async (until: AbortSignal): Promise<PreparedConnection> => {
    if (login && !login.life.reason) await waitForPort(target, limitMs, until);
    const connection = await connectSsh({ ...options, limitMs, signal: until }, pinnedHostKey(target));
    return prepareSession(endOnSilenceOrAbort(connection, patienceMs, until));
  };

  signal?.addEventListener("abort", abort);
  if (signal?.aborted) abort();

  try {
    const { connection: registered, session } =
      login && !login.life.reason
        ? await registerOverPrepared(
            endOnSilenceOrAbort({ ...login, patienceMs }, patienceMs, attempt.signal),
            logIn,
            options,
            attempt.signal,
          )
        : await register(await logIn(attempt.signal), options);

    // The commands have their own lifetime, because the lease may be renewed after they have ended.
    const { commands } = session;
    const connection = { ...registered, life: commands };
    const { at } = connection;
    const hasLoginOutput = connection.channel.login.isNoisy();
    await commands.during(options.onRegistered?.(session) ?? Promise.resolve());

    const bus = openBusChannel(connection);
    const [files, systemd, shutdown] = await Promise.all([
      bus.then((channel) => openFiles(connection, !hasLoginOutput && !usesSession(channel))),
      bus.then(async (channel) => openSystemd(await openBus(channel, connection), commands)),
      delayShutdown(connection),
    ]);

    log("debug", "connected to machine", { machine: at, ms: Math.round(clock.now() - startedAtMs) });
    return {
      ...systemd,
      ...session,
      ...withSystemState(shutdown, systemd),
      startShutdownUnit: () => systemd.start(shutdownUnit),
      ...operationsOver(connection),
      registration: session,
      get reading() {
        return session.reading;
      },
      writeFiles: files.write,
      removeFiles: files.remove,
      readFiles: files.read,
      close: (reason = closedByUs(at)) => commands.end(reason),
      closed: commands.ended,
    };
  } catch (error) {
    abort();
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

function endOnSilenceOrAbort<T extends Connection>(
  connection: T,
  patienceMs: number,
  signal: AbortSignal,
): T {
  const { at, life } = connection;
  const end = (): void =>
    life.end(new FlotillaError("aborted", "the connection attempt was aborted", { at }));

  connection.limitSilence(Math.max(SILENCE_MS, patienceMs * SILENCE_PER_PATIENCE));
  if (signal.aborted) end();
  signal.addEventListener("abort", end);
  return connection;
}

/** Where sshd does not forward systemd's socket, D-Bus runs through a command, which takes an SSH session. */
const usesSession = (busChannel: object): boolean => "login" in busChannel;

/**
 * SFTP cannot skip the output of a login shell, needs one of the `sessionsMin` sessions, and has only its user's rights. Without
 * it, shell commands write the files.
 */
async function openFiles(connection: Connection, maySftp: boolean): Promise<Files> {
  const sftp =
    maySftp && connection.user === "root" ? await openSftp(connection).catch(unlessRefused) : undefined;
  return guardedFiles(sftp ? sftpFiles(sftp, connection.at) : sudoFiles(connection), connection);
}

function unlessRefused(error: unknown): undefined {
  if (!hasCode(error, "channel-refused")) throw error;
}

/** How many health checks run at once on a connection, which also renews the lease. */
const CHECKS_AT_ONCE = 4;

type Limit = <T>(work: () => Promise<T>) => Promise<T>;

/** The concurrency limits that operations of several features share on one connection. */
export interface SharedLimits {
  /** For short and frequent commands. */
  readonly checks: Limit;
  /** For changes of authorized_keys. */
  readonly keyEdits: Limit;
}

/** Makes a method of a function that takes a connection. A number is a concurrency limit for this operation alone. */
export type BindOperation = <Args extends readonly unknown[], Result>(
  run: (connection: Connection, ...args: Args) => Promise<Result>,
  limit?: Limit | number,
) => (...args: Args) => Promise<Result>;

const coreOperations = (bind: BindOperation, { checks, keyEdits }: SharedLimits) => ({
  mountUsers: bind(findMountUsers, 1),
  dropKeys: bind(dropKeys, keyEdits),
  advanceStamp: bind(advanceStamp, checks),
  verifyUnits: bind(verifyUnits),
  findPackagedUnits: bind(findPackagedUnits, 1),
});

/** The scripts that a leader runs on a machine. Features add theirs to this interface: see ScriptHooks. */
export interface MachineOperations extends ReturnType<typeof coreOperations> {}

/** Their concurrency is limited, so that the lease is renewed in time. */
function operationsOver(connection: Connection): MachineOperations {
  const bind: BindOperation = (run, limit = (work) => work()) => {
    const inTurn: Limit = typeof limit === "number" ? pLimit(limit) : limit;
    return (...args) => inTurn(() => run(connection, ...args));
  };

  const shared = { checks: pLimit(CHECKS_AT_ONCE), keyEdits: pLimit(1) };
  const operations = coreOperations(bind, shared);
  for (const hooks of hooksOf("scripts")) Object.assign(operations, hooks.operations?.(bind, shared));
  return operations as MachineOperations;
}
