import { markData } from "../../features/datasets/scripts/data-copy.ts";
import { deleteData, deleteSuperseded, listData } from "../../features/datasets/scripts/data-directories.ts";
import { inspectPool } from "../../features/datasets/scripts/pool.ts";
import { authorizeReplication } from "../../features/datasets/scripts/replication-access.ts";
import { askResolver } from "../../features/dns/scripts/resolver.ts";
import { keepToLinks } from "../../features/dns/scripts/resolver-links.ts";
import { checkHealth } from "../../features/health/scripts/health-check.ts";
import { findListeners, tryPort } from "../../features/health/scripts/ports.ts";
import { askForReboot, reboot } from "../../features/maintenance/scripts/reboot.ts";
import { setUpstreams } from "../../features/proxy/scripts/upstreams.ts";
import { lookAhead } from "../../features/readiness/scripts/look-ahead.ts";
import { callHook } from "../../features/replica-sets/scripts/primary-hook.ts";
import { askCopies } from "../../features/volumes/scripts/driver.ts";
import { callDriver } from "../../features/volumes/scripts/driver-call.ts";
import { lookAtStorage } from "../../features/volumes/scripts/storage.ts";
import type { Clock } from "../../util/clock.ts";
import { limitConcurrency } from "../../util/concurrency.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { sessionScript } from "../lease/session.ts";
import { openBus } from "./dbus/bus.ts";
import { type Files, guardedFiles } from "./files/files.ts";
import { sftpFiles } from "./files/files-sftp.ts";
import { sudoFiles } from "./files/files-sudo.ts";
import { findMountUsers } from "./probes/mount-users.ts";
import { openSession, type Registration, type Session } from "./session.ts";
import { loginFailure, openBusChannel, openCommand, openSftp, tailOf } from "./ssh/channel.ts";
import { dropKeys } from "./ssh/revoked-keys.ts";
import { asRoot } from "./ssh/shell.ts";
import { type Connection, connectLimitMs, connectSsh, pinnedHostKey, silenceLimitMs } from "./ssh/ssh.ts";
import type { Identity, Target } from "./ssh/target.ts";
import { findPackagedUnits } from "./systemd/packaged-units.ts";
import { delayShutdown, type Shutdown, withSystemState } from "./systemd/shutdown.ts";
import { shutdownUnit } from "./systemd/shutdown-unit.ts";
import { openSystemd, type Systemd } from "./systemd/systemd.ts";
import { advanceStamp } from "./systemd/timer-stamp.ts";
import { verifyUnits } from "./systemd/verify.ts";

export type { ClockReading } from "../lease/bound.ts";
export type { Inventory } from "./probes/inventory.ts";
export type { Registration } from "./session.ts";
export type { JobResult } from "./systemd/jobs.ts";
export type { UnitState } from "./systemd/unit-state.ts";

/** One machine that has accepted us as its leader. When any part of the connection fails, all of it ends. */
export interface MachineLink extends Session, Systemd, Shutdown, ReturnType<typeof requestsOver> {
  /** The registration that `onRegistered` got. */
  readonly registration: Registration;
  /** Its files must be on the machine: see shutdown-unit.ts. */
  startShutdownUnit(): ReturnType<Systemd["start"]>;
  writeFiles: Files["write"];
  removeFiles: Files["remove"];
  readFiles: Files["read"];
  /** Resolves with the reason when the connection has ended. Never rejects. */
  readonly closed: Promise<FlotillaError>;
}

export interface MachineOptions {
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
  readonly login?: Connection | undefined;
  /** Called as soon as the machine obeys this connection. The rest of it opens after that. */
  readonly onRegistered?: (registration: Registration) => Promise<void>;
  /** The least time that a machine gets for each answer, in milliseconds. */
  readonly patienceMs?: number;
}

/** How many health checks run at once on a connection, which also renews the lease. */
const CHECKS_AT_ONCE = 4;

/** Questions to drivers may hang for long, so they have their own turns. */
const QUESTIONS_AT_ONCE = 2;

/** Connects and registers. Rejects with "host-key-changed", "machine-...", "session-...", "timeout", "aborted". */
export async function connectMachine(options: MachineOptions): Promise<MachineLink> {
  const { target, clock, log, signal, patienceMs = 0 } = options;
  const startedAtMs = clock.now();
  const login = options.login?.life.reason ? undefined : options.login;
  const limitMs = Math.max(connectLimitMs, patienceMs);
  const connection = login ?? (await connectSsh({ ...options, limitMs }, pinnedHostKey(target)));
  const { at, life } = connection;
  connection.limitSilence(Math.max(silenceLimitMs, patienceMs));
  const abort = () => life.end(new FlotillaError("aborted", "the connection attempt was aborted", { at }));
  signal?.addEventListener("abort", abort);
  try {
    // Registers first: that ends all older connections before this one sends anything else.
    const { session, isNoisy } = await register(connection, options);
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
      ...requestsOver(connection),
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
    // The machine may have lost its power without a word to us.
    if (login && isLost(life.reason)) return connectMachine({ ...options, login: undefined });
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

const isLost = (reason: FlotillaError | undefined): boolean => reason?.code.startsWith("machine-") === true;

async function register(connection: Connection, options: MachineOptions) {
  const { cluster, epoch, seq, givenUp } = options;
  const words = [cluster, String(epoch), String(seq), ...(givenUp ? [givenUp] : [])];
  const argv = asRoot(connection.user, ["bash", "-c", sessionScript, "flotilla-session", ...words]);
  const channel = await openCommand(connection, argv);
  try {
    const session = await openSession(channel, { ...connection, stderr: tailOf(channel.stderr) });
    return { session, isNoisy: channel.login.isNoisy() };
  } catch (error) {
    throw loginFailure(channel, connection) ?? error;
  }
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

/** What the leader asks of a machine beside that. Each function says more. They take turns, so that the lease is renewed in time. */
function requestsOver(connection: Connection) {
  const over =
    <Question extends readonly unknown[], Answer>(
      ask: (connection: Connection, ...question: Question) => Promise<Answer>,
      inTurn: ReturnType<typeof limitConcurrency> = (work) => work(),
    ) =>
    (...question: Question): Promise<Answer> =>
      inTurn(() => ask(connection, ...question));
  const checks = limitConcurrency(CHECKS_AT_ONCE);
  const keyEdits = limitConcurrency(1);
  const deletions = limitConcurrency(1);
  return {
    checkHealth: over(checkHealth, checks),
    findListeners: over(findListeners, checks),
    // A firewall makes these hang, which must not delay the health checks.
    tryPort: over(tryPort, limitConcurrency(QUESTIONS_AT_ONCE)),
    markData: over(markData, checks),
    listData: over(listData, limitConcurrency(1)),
    deleteData: over(deleteData, deletions),
    deleteSuperseded: over(deleteSuperseded, deletions),
    askCopies: over(askCopies, limitConcurrency(QUESTIONS_AT_ONCE)),
    lookAtStorage: over(lookAtStorage, limitConcurrency(QUESTIONS_AT_ONCE)),
    lookAhead: over(lookAhead, limitConcurrency(1)),
    inspectPool: over(inspectPool),
    callDriver: over(callDriver, limitConcurrency(QUESTIONS_AT_ONCE)),
    callHook: over(callHook, limitConcurrency(QUESTIONS_AT_ONCE)),
    mountUsers: over(findMountUsers, limitConcurrency(1)),
    askResolver: over(askResolver),
    keepToLinks: over(keepToLinks),
    dropKeys: over(dropKeys, keyEdits),
    authorizeReplication: over(authorizeReplication, keyEdits),
    advanceStamp: over(advanceStamp, checks),
    verifyUnits: over(verifyUnits),
    findPackagedUnits: over(findPackagedUnits, limitConcurrency(1)),
    setUpstreams: over(setUpstreams, limitConcurrency(1)),
    askForReboot: over(askForReboot),
    reboot: over(reboot),
  };
}
