import { isLeaseTarget, namesOf } from "../../../../src/core/lease/paths.ts";
import type { MachineLink, Registration } from "../../../../src/core/machine/link.ts";
import { openSession } from "../../../../src/core/machine/session.ts";
import {
  closedByUs,
  type Lifetime,
  scaleTimeout,
  withDeadline,
} from "../../../../src/core/machine/ssh/lifetime.ts";
import type { JobResult } from "../../../../src/core/machine/systemd/systemd.ts";
import type { Dependents, UnitState } from "../../../../src/core/machine/systemd/unit-state.ts";
import { parseResolver } from "../../../../src/features/dns/scripts.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { runEngine } from "../whole/mirrors.ts";
import type { World } from "../whole/world.ts";
import { looksOver } from "./binding.ts";
import { isProcess } from "./cell.ts";
import { checksOver } from "./checking.ts";
import { type Caller, openConnection, type SimulatedConnection } from "./connection.ts";
import { isRejected } from "./definition.ts";
import { driverOver } from "./driving.ts";
import { classesIn } from "./guard.ts";
import type { Boot, SimulatedMachine } from "./machine.ts";

const connectLimitMs = 5_000;
const callLimitMs = 25_000;
const reloadMs = 40;

/** TCP, the banner, two for the key exchange, two for authentication, and two to start the session script. */
const loginRoundTrips = 8;

/** The D-Bus channel and its authentication, SFTP, and opening and closing the files of the units. */
const setupRoundTrips = 8;

/** A prepared session that was used is replaced within this time. */
const replaceLoginMs = 5_000;

export interface Registering {
  readonly cluster: string;
  readonly epoch: number;
  readonly nextSeq: () => number;
  readonly from: string | null;
  readonly signal: AbortSignal;
  readonly patienceMs?: number;
  readonly isSilent?: boolean;
  readonly onRegistered: (registration: Registration) => Promise<void>;
  readonly onRenewal: () => void;
}

/** The second implementation of MachineLink: the real session's client over a simulated connection. */
export async function connectSimulated(
  machine: SimulatedMachine,
  caller: Caller,
  as: Registering,
  world: World,
): Promise<MachineLink> {
  const at = machine.id;
  const boot = await reach(machine, caller, as, world);
  const whole = openConnection(machine, boot, caller, { ...as, seq: as.nextSeq() }, world);
  const { life, channel } = whole;
  const abort = () => life.end(new FlotillaError("aborted", "connecting was given up", { at }));

  as.signal.addEventListener("abort", abort);
  try {
    const session = await openSession(channel, { at, clock: caller.clock, life, stderr: () => "" });
    const { commands } = session;
    const connection = limitTo(commands, whole);

    const registration: Registration = {
      inventory: session.inventory,
      get reading() {
        return session.reading;
      },
      classes: session.classes,
      renew: (deadlineCs, extension) => {
        as.onRenewal();
        return session.renew(deadlineCs, extension);
      },
      close: (reason = new FlotillaError("closed", "the connection was closed by us", { at })) =>
        life.end(reason),
    };

    await life.during(as.onRegistered(registration));
    await life.during(sleep(caller.clock, setupRoundTrips * world.network.faults.roundTripMs));

    const states: ((state: UnitState) => void)[] = [];
    const watching = watchStates(connection, (state) => {
      for (const listener of states) listener(state);
    });

    const limitMs = scaleTimeout(callLimitMs, as);
    await withDeadline(watching, { clock: caller.clock, limitMs, what: "subscribe", at });

    const { gate, ungate, markStarting, markStarted, noteRequest, forget } = session;
    return {
      ...session,
      ...fallible(
        { ...systemdOver(connection, caller, at, world), ...filesOver(connection, world) },
        at,
        world,
      ),
      // The session script exits when a command fails.
      ...fallible({ gate, ungate, markStarting, markStarted, noteRequest, forget }, at, world, life.end),
      registration,
      get reading() {
        return session.reading;
      },
      watch: (isWatched, onState) => void states.push((state) => isWatched(state.name) && onState(state)),
      isLeaving: () =>
        connection.ask<boolean>({
          what: "is it leaving",
          by: "systemd",
          run: ({ shutdown }, answer) => answer(shutdown !== undefined),
        }),
      checkHealth: checksOver(connection, caller, at, world),
      markData: (mark) =>
        connection.ask({
          what: "mark data",
          by: "files",
          run: ({ run, systemd }, answer) => {
            const { by, placementNumber, ifRan } = mark;
            const hasRun = ifRan === undefined || (run.ran.get(ifRan) ?? 0) >= placementNumber;
            answer(hasRun && systemd.isLoaded(by) ? world.copies.mark(at, mark) : "unmarked");
          },
        }),
      callHook: (call) =>
        connection.ask({
          what: call.verb === "status" ? "read" : `${call.verb} ${call.unit} in epoch ${call.epoch}`,
          by: "files",
          run: (_, answer, refuse) => {
            const report = world.replication.hook(at, call);
            if (report) answer(report);
            else refuse(new FlotillaError("hook-failed", "the instance is not running"));
          },
        }),
      runVolumeEngine: (args, input) =>
        connection.ask({
          what: "read",
          by: "files",
          run: (boot, answer) => answer(runEngine(world.mirrors, at, boot, args, input)),
        }),
      askCopies: async () => ({ kind: "silent" }),
      findListeners: async () => [],
      // Simulated units run no programs, so they are always idle.
      readActivity: async (units) => {
        const processes = new Map([["7:1", { isBlocked: false, cpuMs: 0, readBytes: 0, writtenBytes: 0 }]]);
        return new Map(units.map((unit) => [unit, { logCursor: "", processes }]));
      },
      pauseOwnChecks: async () => undefined,
      tryPort: async () => undefined,
      maintainFirewall: async () => undefined,
      readPlatform: async () => "linux/amd64",
      readFailure: async () => undefined,
      readVolumeDevice: async () => null,
      examineContainer: async () => false,
      findNamesakes: async () => new Map(),
      findPausedContainers: async () => [],
      readMemory: async () => ({
        totalBytes: 2 ** 34,
        availableBytes: 2 ** 34,
        killCount: 0,
        wasExhausted: false,
        units: new Map(),
        kills: new Map(),
      }),
      findEscapes: async () => [],
      readAccountIds: async () => [],
      hasChangedData: async () => false,
      listFileOwners: async () => undefined,
      measureData: async (what, _, room) => (what === "size" && room === "0" ? "1000000" : ""),
      unmountData: async () => {},
      listData: async () => [],
      locateData: async (directory) => directory,
      findOlderData: async () => undefined,
      findReplicaEnd: async () => undefined,
      findRestoredSnapshot: async () => null,
      findFrozenDirectories: async () => [],
      inspectPool: async () => undefined,
      measurePool: async () => new Map(),
      hasReplica: async () => false,
      trimSnapshots: async () => {},
      mountUsers: async () => [],
      askResolver: async () => parseResolver(""),
      dropKeys: async () => 0,
      askForReboot: async () => undefined,
      reboot: (bootId, { isDryRun = false } = {}) =>
        connection.ask({
          what: "reboot",
          by: "systemd",
          run: (boot, answer) => {
            if (boot.id === bootId && !isDryRun && !machine.rebootRefusal) {
              world.judge.sentDown(at, bootId, as.cluster);
              machine.shutDown("reboot");
            }

            answer(machine.rebootRefusal);
          },
        }),
      relayZone: async () => false,
      keepToLinks: async () => {},
      inspectStorage: looksOver(connection, at, world),
      checkRouting: async () => [],
      // A first start waits until every machine has been searched for files. Nothing else is simulated.
      lookAhead: async (_mounts, _units, questions) =>
        questions.length > 0 && questions.every((one) => /^(files|copy) /.test(one))
          ? {
              problems: new Map(),
              startMs: new Map(),
              answers: new Map(questions.map((one) => [one, "empty"])),
            }
          : undefined,
      findPackagedUnits: async () => [],
      readPackagedUnits: async () => [],
      blockPackagedUnits: async () => [],
      handBack: async () => [],
      callDriver: driverOver(connection, caller, at, world),
      startShutdownUnit: async () => "done",
      onShutdown: connection.announced,
      allowShutdown: () => connection.tellMachine((boot) => boot.shutdown?.allow()),
      closed: commands.ended,
      close: (reason = closedByUs(at)) => commands.end(reason),
    };
  } catch (error) {
    life.end(new FlotillaError("closed", "connecting failed", { at, cause: error }));
    throw error;
  } finally {
    as.signal.removeEventListener("abort", abort);
  }
}

/** The channels besides the session, which carry nothing once `life` has ended. */
const limitTo = (life: Lifetime, connection: SimulatedConnection): SimulatedConnection => ({
  ...connection,
  life,
  ask: (order) => (life.reason ? Promise.reject(life.reason) : life.during(connection.ask(order))),
  tell: (event) => connection.tell(() => life.reason || event()),
  announced: (listener) => connection.announced((isComing) => life.reason || listener(isComing)),
});

/** Lets the hook `called` fail each of these calls, before or after its effect. */
function fallible<Calls extends Record<string, (...args: never[]) => Promise<unknown>>>(
  calls: Calls,
  at: string,
  { hooks, trace }: World,
  onFailure?: (error: FlotillaError) => void,
): Calls {
  const wrapped = Object.entries(calls).map(([name, call]) => [
    name,
    async (...args: never[]) => {
      const when = hooks.called(at, name);
      if (when === undefined) return call(...args);

      if (when === "after") await call(...args);
      const error = new FlotillaError("simulated", `${name} fails ${when} its effect`, { at });
      trace(`${at}: ${error.message}`);
      onFailure?.(error);
      throw error;
    },
  ]);

  return Object.fromEntries(wrapped);
}

/** Waits until the session script runs. A prepared session saves the round trips, unless it is used while the path is cut. */
function reach(
  machine: SimulatedMachine,
  caller: Caller,
  { signal, patienceMs = 0, isSilent }: Registering,
  world: World,
): Promise<Boot> {
  const { random, net, clock, network } = world;
  const at = machine.id;

  const takeLogin = (): boolean => {
    const usedAtMs = caller.loginsUsedAtMs?.get(at) ?? 0;
    caller.loginsUsedAtMs?.set(at, clock.now());
    return clock.now() - usedAtMs > replaceLoginMs;
  };

  const limitMs = Math.max(connectLimitMs, patienceMs);
  let isOver = false;
  return new Promise<Boot>((resolve, reject) => {
    caller.clock.after(limitMs, () => {
      isOver = true;
      reject(new FlotillaError("machine-silent", `connecting: timed out after ${limitMs} ms`, { at }));
    });

    const tryOnce = (): void => {
      if (signal.aborted || isOver) return;

      const { boot } = machine;
      const isOpen = boot && !machine.dropsLogins && !net.isCut(caller.id, at) && !net.isCut(at, caller.id);
      const hasLogin = (isOpen || !isSilent) && takeLogin();
      if (!isOpen) return void clock.after(isSilent ? 100 : 300, tryOnce);

      const roundTrips = (isSilent ? 1 : 0) + (hasLogin ? 0 : loginRoundTrips);
      boot.life.clock.after(
        roundTrips * network.faults.roundTripMs + 10 + random() * 60 + net.lateMs(at),
        () =>
          machine.boot === boot && !net.isCut(at, caller.id)
            ? caller.life.happen(() => resolve(boot))
            : clock.after(300, tryOnce),
      );
    };

    tryOnce();
  });
}

/** Every change of state from now on. */
function watchStates(connection: SimulatedConnection, tell: (state: UnitState) => void): Promise<void> {
  return connection.ask<void>({
    what: "subscribe",
    by: "systemd",
    run: (boot, answer) => {
      boot.watchers.add((state) => connection.tell(() => tell(state)));
      answer();
    },
  });
}

function filesOver(
  connection: SimulatedConnection,
  { hooks }: World,
): Pick<MachineLink, "writeFiles" | "removeFiles" | "readFiles"> {
  return {
    writeFiles: (files) =>
      connection.ask<void>({
        what: `write ${files.map(({ path }) => path).join(" ")}`,
        by: "files",
        run: (boot, answer) => {
          for (const { path, text } of files) boot.files.set(path, text);
          hooks.wrote(
            boot,
            files.map(({ path }) => path),
          );

          answer();
        },
      }),
    removeFiles: (paths) =>
      connection.ask<void>({
        what: `remove ${paths.join(" ")}`,
        by: "files",
        run: (boot, answer) => {
          for (const path of paths) boot.files.delete(path);
          hooks.wrote(boot, paths);
          answer();
        },
      }),
    readFiles: (paths) =>
      connection.ask({
        what: "read",
        by: "files",
        run: (boot, answer) =>
          answer(new Map(paths.flatMap((path) => [[path, textOf(boot, path)] as const]).filter(isThere))),
      }),
  };
}

function textOf({ files, run }: Boot, path: string): string | undefined {
  const directory = classesIn(run).find(([delayS]) => namesOf(delayS).fencedFile === path)?.[1];
  return directory ? [...directory.fenced].join("\n") : files.get(path);
}

const isThere = (entry: readonly [string, string | undefined]): entry is readonly [string, string] =>
  entry[1] !== undefined;

function systemdOver(connection: SimulatedConnection, { clock }: Caller, at: string, { judge }: World) {
  const call = <T>(what: string, run: (boot: Boot, answer: (value: T) => void) => void) =>
    withDeadline(connection.ask<T>({ what, by: "systemd", run }), { clock, limitMs: callLimitMs, what, at });

  const job = (verb: "start" | "stop" | "restart", unit: string): Promise<JobResult> =>
    connection.ask({
      what: `${verb} ${unit}`,
      by: "systemd",
      run: ({ systemd }, answer, refuse) => {
        if (!systemd.isLoaded(unit) && !unit.includes("@") && systemd.state(unit).active === "inactive") {
          return refuse(new FlotillaError("systemd-no-such-unit", `Unit ${unit} not found.`, { at }));
        }

        if (isLeaseTarget(unit) && verb === "start") judge.object(`a leader starts the lease of ${at}`);
        systemd[verb](unit, answer);
      },
    });

  return {
    reload: () =>
      call<void>("reload", (boot, answer) => {
        boot.pid1.clock.after(reloadMs, () => {
          boot.systemd.reload();
          answer();
        });
      }),
    start: (unit: string) => job("start", unit),
    stop: (unit: string) => job("stop", unit),
    restart: (unit: string) => job("restart", unit),
    reloadUnit: (unit: string) =>
      call<JobResult>(`reload ${unit}`, ({ systemd }, answer) =>
        answer(systemd.state(unit).active === "active" ? "done" : "invalid"),
      ),
    resetFailed: (unit: string) =>
      call<void>(`reset-failed ${unit}`, ({ systemd }, answer) => {
        systemd.resetFailed(unit);
        answer();
      }),
    states: (units: readonly string[]) =>
      call<UnitState[]>("list", ({ systemd }, answer) => answer(units.map((unit) => systemd.state(unit)))),
    show: (unit: string) =>
      call<Awaited<ReturnType<MachineLink["show"]>>>(`show ${unit}`, ({ systemd }, answer) => {
        const shown = systemd.definition(unit);
        answer({
          fragmentPath: shown?.fragmentPath ?? "",
          dropInPaths: shown?.dropInPaths ?? [],
          slice: shown?.slice ?? "",
          requisite: shown?.requisite ?? [],
          asserts: (shown?.asserts ?? []).map(({ key, path }) => `${key}=${path}`),
          needDaemonReload: systemd.needsReload(unit),
          isLoaded: !isRejected(shown?.source),
        });
      }),
    verifyUnits: async (files: readonly { name: string; text: string }[]) =>
      files
        .filter(({ text }) => isRejected(text))
        .map(({ name }) => ({ name, line: 1, message: "Service has no ExecStart=", isFatal: true })),
    instances: async () => [],
    lastRun: async () => undefined,
    wasKilled: async () => false,
    // Simulated machines have no units of their own.
    findRunning: async () => [],
    dependents: (unit: string) =>
      call<Dependents>(`dependents ${unit}`, (_, answer) => answer({ stopped: [], wanting: [] })),
    willStart: (unit: string) =>
      call<boolean>(`job ${unit}`, ({ systemd }, answer) => answer(systemd.willStart(unit))),
    invocation: (unit: string) =>
      call<string>(`invocation ${unit}`, ({ systemd }, answer) => {
        const starts = [...systemd.cells()].find(({ name }) => name === unit)?.starts ?? 0;
        answer(starts.toString(16).padStart(32, "0"));
      }),
    hasProcesses: (unit: string) =>
      call<boolean>(`processes ${unit}`, ({ systemd }, answer) =>
        answer([...systemd.cells()].some(({ name, copy }) => name === unit && copy && isProcess(copy))),
      ),
  };
}
