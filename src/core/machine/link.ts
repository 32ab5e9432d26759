import type { Clock } from "../../util/clock.ts";
import { limitConcurrency } from "../../util/concurrency.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { hooksOf } from "../feature.ts";
import { openBus } from "./dbus/bus.ts";
import { type Files, guardedFiles, sudoFiles } from "./files/files.ts";
import { sftpFiles } from "./files/sftp.ts";
import { type PreparedConnection, prepareSession } from "./prepared-session.ts";
import { findMountUsers } from "./probes/probe.ts";
import { openSession, type Registration, type Session } from "./session.ts";
import { openBusChannel, openSftp } from "./ssh/channel.ts";
import { dropKeys } from "./ssh/keys.ts";
import type { Identity, Target } from "./ssh/ssh.ts";
import { type Connection, connectLimitMs, connectSsh, pinnedHostKey } from "./ssh/ssh.ts";
import { delayShutdown, type Shutdown, shutdownUnit, withSystemState } from "./systemd/shutdown.ts";
import { openSystemd, type Systemd } from "./systemd/systemd.ts";
import { advanceStamp } from "./systemd/timer-stamp.ts";
import { findPackagedUnits, verifyUnits } from "./systemd/verify.ts";

export type { ClockReading } from "../lease/bound.ts";
export type { Inventory } from "./probes/inventory.ts";
export type { Registration } from "./session.ts";
export type { JobResult } from "./systemd/systemd.ts";
export type { UnitState } from "./systemd/unit-state.ts";

/** One machine that has accepted us as its leader. When any part of the connection fails, all of it ends. */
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

interface MachineOptions {
  readonly target: Target;
  readonly identity: Identity;
  readonly cluster: string;
  /** The Raft term in which we lead, and the number of this connection within it. */
  readonly epoch: number;
  readonly seq: number;
  /** Another cluster that the machine may have obeyed until now. */
  readonly givenUp?: string | null;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal?: AbortSignal;
  /** An existing login; undefined: it logs in first. */
  readonly login?: PreparedConnection | undefined;
  /** Called as soon as the machine has accepted the registration, before the other channels open. */
  readonly onRegistered?: (registration: Registration) => Promise<void>;
  /** The minimum time limit for each answer, in milliseconds. */
  readonly patienceMs?: number;
}

/** A leader must soon notice a machine that has stopped responding. In milliseconds. */
const SILENCE_MS = 2_000;

/** Connects and registers. Rejects with "host-key-changed", "machine-...", "session-...", "timeout", "aborted". */
export async function connectMachine(options: MachineOptions): Promise<MachineLink> {
  const { target, clock, log, signal, patienceMs = 0 } = options;
  const startedAtMs = clock.now();
  const login = options.login && !options.login.life.reason ? { ...options.login, patienceMs } : undefined;
  const limitMs = Math.max(connectLimitMs, patienceMs);
  const connection = login ?? (await connectSsh({ ...options, limitMs }, pinnedHostKey(target)));
  const { at, life } = connection;
  connection.limitSilence(Math.max(SILENCE_MS, patienceMs));
  const abort = () => life.end(new FlotillaError("aborted", "the connection attempt was aborted", { at }));
  signal?.addEventListener("abort", abort);
  try {
    const prepared = login ?? (await prepareSession(connection));
    const isNoisy = prepared.channel.login.isNoisy();
    // Registers first: that ends all older connections before this one sends anything else.
    const session = await register(prepared, options);
    await life.during(options.onRegistered?.(session) ?? Promise.resolve());
    const bus = openBusChannel(connection);
    const [files, systemd, shutdown] = await Promise.all([
      // SFTP cannot skip a login's output, and beside the bridge it would hold one session more than `sessionsMin` allows.
      bus.then((channel) => openFiles(connection, !isNoisy && !("login" in channel))),
      bus.then(async (channel) => openSystemd(await openBus(channel, connection), life)),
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
      closed: life.ended,
    };
  } catch (error) {
    life.end(new FlotillaError("closed", "the connection attempt failed", { at, cause: error }));
    // An existing login may be dead, if the machine lost power without closing it.
    if (login && isLost(life.reason)) return connectMachine({ ...options, login: undefined });
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

const isLost = (reason: FlotillaError | undefined): boolean => reason?.code.startsWith("machine-") === true;

function register(
  prepared: PreparedConnection,
  { cluster, epoch, seq, givenUp }: MachineOptions,
): Promise<Session> {
  prepared.channel.write(`${cluster} ${epoch} ${seq} ${givenUp ?? ""}\n`);
  return openSession(prepared.channel, prepared);
}

/** SFTP has only its user's rights, so other users than root write through sudo. Without SFTP, commands write as well. */
async function openFiles(connection: Connection, maySftp: boolean): Promise<Files> {
  const sftp =
    maySftp && connection.user === "root" ? await openSftp(connection).catch(unlessRefused) : undefined;
  return guardedFiles(sftp ? sftpFiles(sftp, connection.at) : sudoFiles(connection), connection);
}

function unlessRefused(error: unknown): undefined {
  if (!(error instanceof FlotillaError && error.code === "channel-refused")) throw error;
}

/** How many health checks run at once on a connection, which also renews the lease. */
const CHECKS_AT_ONCE = 4;

type Limit = ReturnType<typeof limitConcurrency>;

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
    const inTurn = typeof limit === "number" ? limitConcurrency(limit) : limit;
    return (...args) => inTurn(() => run(connection, ...args));
  };
  const shared = { checks: limitConcurrency(CHECKS_AT_ONCE), keyEdits: limitConcurrency(1) };
  const operations = coreOperations(bind, shared);
  for (const hooks of hooksOf("scripts")) Object.assign(operations, hooks.operations?.(bind, shared));
  return operations as MachineOperations;
}
