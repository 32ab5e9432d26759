import { delayClassIn, namesOf, unitDirectory } from "../../../src/core/lease/paths.ts";
import type { JobResult, MachineLink, UnitState } from "../../../src/core/machine/link.ts";
import type { RequestNote, StopNote } from "../../../src/core/machine/probes/inventory.ts";
import { createCommandLifetime, createLifetime } from "../../../src/core/machine/ssh/lifetime.ts";
import type { Dependents, Run } from "../../../src/core/machine/systemd/unit-state.ts";
import { escapePath } from "../../../src/core/unit/name.ts";
import type { MarkAnswer } from "../../../src/features/datasets/scripts/data-marks.ts";
import { parseResolver } from "../../../src/features/dns/scripts.ts";
import type { HealthCheck } from "../../../src/features/health/options.ts";
import type { CheckResult } from "../../../src/features/health/scripts.ts";
import type { DriverAnswer } from "../../../src/features/volumes/scripts/drivers.ts";
import type { CopiesAnswer } from "../../../src/features/volumes/state/replicas.ts";
import { type Directory, directory, lookInto } from "../../features/volumes/scripts/directory.ts";

/** A machine that is reached at once and does what it is told, and what tests make it do besides. */
export interface FakeMachine {
  readonly link: MachineLink;
  readonly files: Map<string, string>;
  readonly active: Map<string, string>;
  readonly started: Map<string, number>;
  /** Units with processes that no stop can kill. */
  readonly unkillable: Set<string>;
  /** Units whose containers outlive them, and units that SIGKILL ended. */
  readonly lasting: Set<string>;
  readonly killed: Set<string>;
  /** How jobs end, if not well. */
  readonly results: Map<string, JobResult>;
  /** What health checks come to, if not well, by port or command. */
  readonly sick: Map<string, CheckResult>;
  /** What drivers say of the copies of volumes. */
  readonly copies: Map<string, CopiesAnswer>;
  /** What is found where data are to be marked, if not the newest, by the unit that saves or restores them. */
  readonly marks: Map<string, MarkAnswer>;
  /** What drivers answer when they are called, by `VERB VOLUME`. */
  readonly verbs: Map<string, DriverAnswer>;
  /** Why mounts cannot be made here, by unit. */
  readonly unmountable: Map<string, string>;
  /** Who uses every mount that does not stop. */
  readonly users: string[];
  /** The units that refer to each unit, as systemd reports them. */
  readonly dependents: Map<string, Partial<Dependents>>;
  /** What the machine has at paths that mounts bind, where that is not what all machines share; undefined: nothing. */
  readonly directories: Map<string, Directory | undefined>;
  /** When each persistent timer last elapsed, as its file on this machine says. */
  readonly stamps: Map<string, number>;
  /** What was done, as `stop x.service`. */
  readonly done: string[];
  /** Why the distribution wants a reboot, and why the machine refuses one. */
  readonly needs: { reboot?: string; refusal?: string };
  /** `active` may end in `/SUB`. `auto-restart`: systemd waits to start it again. `run`: and with that a run of it has ended so. */
  become(unit: string, active: string, run?: Run, more?: object): void;
}

const nas = new Map<string, Directory>();

/** Since when units are in their state, in microseconds since the epoch, if nobody has seen them change. */
export const SINCE_US = 1_000_000;

/** What all machines have at a path. */
function shared(what: string): Directory {
  const found = nas.get(what) ?? directory();
  nas.set(what, found);
  return found;
}

export function fakeMachine(id: string, bootId = `boot-of-${id}`): FakeMachine {
  const life = createLifetime();
  const commands = createCommandLifetime(life);
  const listeners: ((state: UnitState) => void)[] = [];
  const files = new Map<string, string>();
  const active = new Map<string, string>();
  const gates = new Map<string, number>();
  const starting = new Map<string, number>();
  const started = new Map<string, number>();
  const requests = new Map<string, RequestNote>();
  const stops = new Map<string, StopNote>();
  const starts = new Map<string, number>();
  const unkillable = new Set<string>();
  const lasting = new Set<string>();
  const killed = new Set<string>();
  const runs = new Map<string, Run>();
  const results = new Map<string, JobResult>();
  const sick = new Map<string, CheckResult>();
  const copies = new Map<string, CopiesAnswer>();
  const marks = new Map<string, MarkAnswer>();
  const verbs = new Map<string, DriverAnswer>();
  const unmountable = new Map<string, string>();
  const users: string[] = [];
  const dependents: FakeMachine["dependents"] = new Map();
  const directories = new Map<string, Directory | undefined>();
  const stamps = new Map<string, number>();
  const done: string[] = [];
  const needs: FakeMachine["needs"] = {};

  const stateOf = (name: string): UnitState => {
    const [state = "", sub = state] = (active.get(name) ?? "inactive").split("/");
    return { name, load: "loaded", active: state === "auto-restart" ? "activating" : state, sub };
  };

  const become = (unit: string, state: string, run?: Run, more = {}): void => {
    if (state.startsWith("activ") && !active.get(unit)?.startsWith("activ")) {
      starts.set(unit, (starts.get(unit) ?? 0) + 1);
    }

    active.set(unit, state);
    if (run) runs.set(unit, run);
    for (const listener of listeners) listener({ ...stateOf(unit), ...(run ? { run } : {}), ...more });
  };

  const act = async <T>(what: string, run: () => T): Promise<T> => {
    if (life.reason) throw life.reason;
    done.push(what);
    return run();
  };

  const job = (verb: string, unit: string, state: string): Promise<JobResult> =>
    act(`${verb} ${unit}`, () => {
      const result = results.get(`${verb} ${unit}`) ?? "done";
      if (result === "done" && verb === "restart") starts.set(unit, (starts.get(unit) ?? 0) + 1);
      if (result === "done") become(unit, unkillable.has(unit) && verb === "stop" ? "failed" : state);
      return result;
    });

  const leaseOf = (unit: string) => {
    const names = namesOf(delayClassIn(files.get(`${unitDirectory}/${unit}.d/zz-flotilla.conf`)));
    const asserts = [`AssertFileNotEmpty=${names.validFile}`, `AssertPathExists=${names.gatePath(unit)}`];
    return { slice: names.slice, requisite: [names.target], asserts };
  };

  const link: MachineLink = {
    inventory: {
      machineId: id,
      bootId,
      units: [],
      gates,
      starting,
      started,
      requests,
      stops,
      mounts: [],
      outside: [],
      running: [],
      isLeaseActive: false,
      fences: 0,
      classes: new Map(),
      capacity: null,
    },
    reading: { machineCs: 0, receivedAtMs: 0 },
    classes: new Set(),
    addClass: (delayS) => act(`class ${delayS}`, () => become(namesOf(delayS).target, "active")),
    renew: () => act("renew", () => "ok"),
    gate: (unit, generation) => act(`gate ${unit}`, () => void gates.set(unit, generation)),
    ungate: (unit) => act(`ungate ${unit}`, () => void gates.delete(unit)),
    markStarting: (unit, generation) => act(`starting ${unit}`, () => void starting.set(unit, generation)),
    markStarted: (unit, generation) =>
      act(`started ${unit} ${generation}`, () => void started.set(unit, generation)),
    noteRequest: async (unit, note) => void requests.set(unit, note),
    noteLaterStop: async (unit, { deferredStop, users, reloaded }) =>
      void stops.set(unit, { deferredStop, users, reloaded }),
    willStart: async () => false,
    findRunning: async () => [],
    dependents: async (unit) => ({ stopped: [], wanting: [], ...dependents.get(unit) }),
    invocation: async (unit) => String(starts.get(unit) ?? 0),
    forget: (unit) =>
      act(`forget ${unit}`, () => void [started, requests, stops].map((notes) => notes.delete(unit))),
    writeFiles: (list) => act("write", () => void list.map(({ path, text }) => files.set(path, text))),
    removeFiles: (paths) => act("remove", () => void paths.map((path) => files.delete(path))),
    readFiles: async (paths) =>
      new Map(
        paths.flatMap((path) =>
          [[path, files.get(path)] as const].filter(
            (entry): entry is [string, string] => entry[1] !== undefined,
          ),
        ),
      ),
    reload: () => act("reload", () => {}),
    start: (unit) => job("start", unit, "active"),
    stop: (unit) => job("stop", unit, "inactive"),
    restart: (unit) => job("restart", unit, "active"),
    reloadUnit: (unit) => job("reload", unit, "active"),
    resetFailed: (unit) => act(`reset-failed ${unit}`, () => {}),
    states: async (units, isDated) =>
      units.map((unit) => ({ ...stateOf(unit), ...(isDated ? { sinceUs: SINCE_US } : {}) })),
    instances: async () => [],
    show: async (unit) => ({
      fragmentPath: `${unitDirectory}/${unit}`,
      dropInPaths: [`${unitDirectory}/${unit}.d/zz-flotilla.conf`],
      ...leaseOf(unit),
      needDaemonReload: false,
      isLoaded: true,
    }),
    noteOutside: (unit, words) => act(`outside ${unit} ${words}`, () => {}),
    noteSetup: (unit) => act(`setup ${unit}`, () => {}),
    isGone: (unit, wasKilled) => act(`gone ${unit}`, () => !wasKilled && !lasting.has(unit)),
    lastRun: async (unit) => (active.get(unit) === "inactive" ? runs.get(unit) : undefined),
    wasKilled: async (unit) => killed.has(unit),
    hasProcesses: async (unit) => unkillable.has(unit),
    watch: (isWatched, onState) => void listeners.push((state) => isWatched(state.name) && onState(state)),
    markData: ({ by, placementNumber, newest, ifRan }) =>
      act(
        `mark ${by} ${placementNumber} after ${newest}${ifRan === undefined ? "" : ` if ${ifRan} ran`}`,
        () => marks.get(by) ?? "kept",
      ),
    checkReplica: async () => "intact",
    flushReplica: (path) => act(`flush ${path}`, () => {}),
    setReplicaAside: (path) => act(`set aside ${path}`, () => {}),
    readMemory: async () => ({
      totalBytes: 2 ** 34,
      availableBytes: 2 ** 34,
      killCount: 0,
      wasExhausted: false,
      units: new Map(),
      kills: new Map(),
    }),
    findEscapes: async () => [],
    tryHandshake: async () => ({ validFromMs: 0, validToMs: Date.UTC(3000, 0) }),
    readExposure: async () => ({ publicAddresses: [], sourceAddresses: [], isNetworkPrivate: false }),
    readAccountIds: async () => [],
    hasChangedData: async () => false,
    listFileOwners: async () => undefined,
    measureData: async () => "",
    unmountData: async () => {},
    listData: async () => [],
    locateData: async (directory) => directory,
    findOlderData: async () => undefined,
    findReplicaEnd: async () => undefined,
    findRestoredSnapshot: async () => null,
    deleteData: (_, { path }) => act(`delete ${path}`, () => {}),
    deleteSuperseded: (directory, placementNumber) =>
      act(`delete ${directory} of ${placementNumber}`, () => {}),
    askCopies: async ({ driver, stale = [] }) => {
      done.push(["copies", driver.volume, ...stale].join(" "));
      return copies.get(driver.volume) ?? { kind: "silent" };
    },
    inspectStorage: async (question) => {
      done.push(`${question.verb} ${question.what}`);

      const isMounted = question.wheres.some(
        (where) => active.get(`${escapePath(where)}.mount`) === "active",
      );
      const { what } = question;

      return lookInto(directories.has(what) ? directories.get(what) : shared(what), question, isMounted);
    },
    checkRouting: async () => [],
    lookAhead: async (mounts, units, questions) => {
      // The leader asks questions in the background, whatever a test does.
      if (mounts.length + units.length > 0) {
        done.push(`look ahead ${mounts.map(({ unit }) => unit).join(" ")}`.trim());
      }

      return {
        problems: new Map(
          mounts
            .flatMap(({ unit }) => [[unit, unmountable.get(unit) ?? ""]] as const)
            .filter(([, problem]) => problem),
        ),
        startMs: new Map(units.map((unit) => [unit, 200])),
        answers: new Map(questions.filter((one) => one.startsWith("pool ")).map((one) => [one, "missing"])),
      };
    },
    callDriver: async ({ driver: { volume } }, call) => {
      done.push(call.verb === "owner" ? `owner ${volume}` : `detach ${volume} ${call.owner}`);
      return verbs.get(`${call.verb} ${volume}`) ?? { kind: "unable" };
    },
    checkHealth: async (check) => sick.get(checkName(check)) ?? { kind: "good" },
    findListeners: async (_, ports) =>
      ports.map((port) => ({ port, address: "00000000", isLoopback: false, holders: [] })),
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
    findFrozenDirectories: async () => [],
    inspectPool: async () => undefined,
    measurePool: async () => new Map(),
    hasReplica: async () => true,
    trimSnapshots: async () => {},
    mountUsers: async () => [...users],
    askResolver: async () => parseResolver(""),
    advanceStamp: (timer, recordedMs = 0) =>
      act(`stamp ${timer}`, () => {
        if (recordedMs > (stamps.get(timer) ?? 0)) stamps.set(timer, recordedMs);
        return stamps.get(timer);
      }),
    setUpstreams: (unit, text) => act(`upstreams ${unit} ${text.trim()}`, () => {}),
    verifyUnits: async () => [],
    findPackagedUnits: async () => [],
    readPackagedUnits: async () => [],
    blockPackagedUnits: async () => [],
    handBack: async () => [],
    askForReboot: async () => needs.reboot,
    reboot: (boot) => act(`reboot ${boot}`, () => needs.refusal),
    dropKeys: async (keys) => {
      done.push(`drop ${keys.join(" ")}`);
      return keys.length;
    },
    relayZone: (names) => act(names ? "start relay" : "stop relay", () => names !== undefined),
    keepToLinks: (isKept) => act(isKept ? "keep to links" : "let links go", () => {}),
    isLeaving: async () => false,
    onShutdown: () => {},
    allowShutdown: () => void done.push("allow shutdown"),
    startShutdownUnit: async () => "done",
    get registration() {
      return link;
    },
    commands,
    closed: commands.ended,
    close: (reason) => life.end(reason ?? (new Error("closed") as never)),
  };

  return {
    link,
    files,
    active,
    started,
    unkillable,
    lasting,
    killed,
    results,
    sick,
    copies,
    marks,
    verbs,
    unmountable,
    users,
    dependents,
    directories,
    stamps,
    done,
    needs,
    become,
  };
}

const checkName = (check: HealthCheck): string =>
  check.kind === "exec" ? check.command : String(check.port);

/** Stops of `unit` on a machine do not end before `release` is called. */
export function holdStop({ link }: FakeMachine, unit: string): () => void {
  const { stop } = link;
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });

  link.stop = async (name) => {
    if (name === unit) await held;
    return stop(name);
  };
  return release;
}
