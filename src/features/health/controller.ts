import { givenName } from "../../core/cluster/machine-names.ts";
import type { Placement } from "../../core/cluster/state.ts";
import type { LeaderContext } from "../../core/leader/context.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, servingStatusOn, startOn } from "../../core/leader/decisions/status.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type Part, type Verdict } from "../../core/leader/queue.ts";
import { createRecoveryController, type RecoveryController } from "../../core/leader/recovery.ts";
import { definitionOn } from "../../core/schedule/view.ts";
import { portClaim } from "../../core/unit/claim.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { describeError } from "../../util/error.ts";
import { containerPortOf, privatePortOf } from "../containers/decisions/published-ports.ts";
import { isProxy } from "../proxy/options.ts";
import { type Crashes, createCrashLoopDetector, recordCrashes } from "./controller/crashes.ts";
import { unlessCutOff } from "./controller/cut-off.ts";
import { watchIdleReleases } from "./controller/idle-releases.ts";
import {
  addCheckResult,
  afterPeers,
  type CheckedHealth,
  currentHealth,
  decideFailure,
  decideHealth,
  decideRemedy,
  type HealthAnswers,
  type HealthTask,
  idleHealth,
  isBeingVerified,
  isKnownDown,
  isStarting,
  lateHealth,
  pauseLocksOf,
  runningPlacement,
  unchecked,
  withStartPeriod,
} from "./decisions/health.ts";
import {
  type Attempt,
  addResult,
  checkedMachines,
  checkedPorts,
  checkIntervalMs,
  chooseProxies,
  faultAmong,
  hasRival,
  isPresumedReady,
  judgePort,
  needsAttempts,
  neighboursOf,
  nextCheckAtMs,
  noChecks,
  ownAddresses,
  type PortHistory,
  type PortResult,
  portHealth,
  portWarning,
  proxyMachines,
  worstHealth,
} from "./decisions/ports.ts";
import { activationPeriodMs, hasCompleted, hasStartLimit, wasHealthy } from "./decisions/slow-starts.ts";
import type { Role } from "./options.ts";
import { healthFailureOf, isEarlierDefinition } from "./state.ts";

// Port checks

/** Checks that the ports of running units belong to them, and that their clients can connect. */
interface PortChecks extends Part {
  /** Undefined: nothing is wrong, or the unit does not run. */
  of(unit: string, machine?: string): CheckedHealth | undefined;
  /** A fault that does not affect the health. */
  warningOf(unit: string): string | undefined;
}

/** One run of a unit on one machine. */
interface Run {
  readonly generation: number | undefined;
  /** It counts as ready before its first check. */
  readonly isPresumed: boolean;
  readonly firstCheckAtMs: number;
  history: PortHistory;
  /** No other process has the ports, and connections to them are being tried. */
  isConnecting?: boolean;
}

/** Whether a running process is unhealthy only because it has not opened its port yet, and has no limit for that. */
const isPortLate = (now: Situation, unit: string, { health }: CheckedHealth, run: Run | undefined): boolean =>
  health === "unhealthy" &&
  run?.history.fault?.kind === "closed" &&
  !run.history.hasPassed &&
  !hasStartLimit(now.view.catalog.get(unit)) &&
  !hasCompleted(now, unit);

/** A new leader may have a failover to make, so its checks of running units wait. */
const SETTLING_MS = 5_000;

/** Units that run already must not all leave DNS and be checked at once whenever the leader changes. */
function presumedRuns({ view, clock }: Leader): Map<string, Run> {
  const { state } = view;
  const runs = new Map<string, Run>();
  for (const [unit, record] of state.units)
    for (const machine of isBeingVerified(view, unit) ? [] : checkedMachines(view, unit)) {
      const { generation } = state.placements.get(unit) ?? record;
      const firstCheckAtMs = clock.now() + SETTLING_MS + runs.size * 100;
      runs.set(`${unit} ${machine}`, { generation, isPresumed: true, firstCheckAtMs, history: noChecks });
    }
  return runs;
}

export function createPortChecks(context: Leader): PortChecks {
  const { view, clock, controllers, situation } = context;
  const { state, catalog } = view;
  const proxies = new Set<string>();
  /** By `UNIT MACHINE`. */
  const runs = presumedRuns(context);
  /** The machines on which each unit is checked. */
  const hosts = new Map<string, readonly string[]>();

  const seenOn = (unit: string, machine: string) => controllers.get(machine)?.units?.of(unit);
  const isUp = (unit: string, machine: string): boolean =>
    servingStatusOn(situation(), unit, machine).state === "ready";
  /** Until a restart has ended, the process may still be the previous one. */
  const runOn = (unit: string, machine: string): Run | undefined => {
    const [run, seen] = [runs.get(`${unit} ${machine}`), seenOn(unit, machine)];
    return seen?.isStarting || run?.generation === seen?.started ? run : undefined;
  };
  const healthOn = (unit: string, machine: string): CheckedHealth | undefined => {
    if (!isUp(unit, machine)) return undefined;
    const run = runOn(unit, machine);
    const startPeriodMs = catalog.get(unit)?.flotilla.health?.startPeriodMs;
    const health = portHealth(
      run?.history ?? noChecks,
      run?.isPresumed ?? isPresumedReady(view, proxies, unit),
      startPeriodMs,
    );
    if (health && isPortLate(situation(), unit, health, run)) return lateHealth(view, unit, health.reason);
    // Proxies get no new list while a first check has no result, and a connection can take seconds.
    return health?.reason === null && run?.isConnecting
      ? { ...health, reason: "connecting to its port" }
      : health;
  };

  const decide = (key: string): Verdict<Run> => {
    const [unit = "", machine = ""] = key.split(" ");
    const seen = seenOn(unit, machine);
    if (!hosts.get(unit)?.includes(machine) || (seen && !isUp(unit, machine))) {
      runs.delete(key);
      return {};
    }
    if (!seen || seen.isStarting) return {};
    const run = runOn(unit, machine) ?? {
      generation: seen.started,
      isPresumed: isPresumedReady(view, proxies, unit),
      firstCheckAtMs: 0,
      history: noChecks,
    };
    runs.set(key, run);
    // The definition already has the ports of the next process.
    if (run.history.hasPassed && startOn(state, unit, machine, seen) === "due") return {};
    const atMs =
      run.history.checks === 0 ? run.firstCheckAtMs : nextCheckAtMs(run.history, checkIntervalMs(runs.size));
    return atMs > clock.now() ? { againMs: atMs - clock.now() } : { task: run };
  };
  const perform = async (key: string, run: Run): Promise<void> => {
    const [name = "", machine = ""] = key.split(" ");
    const change = (apply: () => void): void => {
      const summary = (): string => JSON.stringify([healthOn(name, machine), portWarning(run.history)]);
      const before = summary();
      apply();
      if (before !== summary()) context.observed([name]);
    };
    const result = await checkPorts(context, {
      unit: definitionOn(view, name, machine),
      machine,
      proxies,
      history: run.history,
      onConnecting: () => change(() => Object.assign(run, { isConnecting: true })),
    });
    change(() => Object.assign(run, { history: addResult(run.history, result, clock.now()) }));
  };
  const queue = createQueue(context, { decide, perform });

  return {
    look: (changed) => {
      const units = [...changed];
      for (const unit of units) {
        if (isProxy(catalog.get(unit))) proxies.add(unit);
        else proxies.delete(unit);
      }
      for (const unit of units) {
        const [before = [], now] = [hosts.get(unit), checkedMachines(view, unit)];
        if (now.length > 0) hosts.set(unit, now);
        else hosts.delete(unit);
        for (const machine of new Set([...before, ...now])) {
          // The queue does not decide during a check, and would miss a crash that systemd repairs meanwhile.
          if (seenOn(unit, machine) && !isUp(unit, machine)) runs.delete(`${unit} ${machine}`);
          queue.look([`${unit} ${machine}`]);
        }
      }
    },
    of: (unit, machine) =>
      worstHealth(
        checkedMachines(view, unit)
          .filter((one) => one === (machine ?? one))
          .map((one) => healthOn(unit, one)),
      ),
    warningOf: (unit) => portWarning(runOn(unit, view.homeOf(unit) ?? "")?.history ?? noChecks),
    end: queue.end,
  };
}

interface PortCheck {
  readonly unit: Unit | undefined;
  readonly machine: string;
  readonly proxies: ReadonlySet<string>;
  readonly history: PortHistory;
  onConnecting(): void;
}

/** Units that listen on different addresses can share a port, so a waiting one may now have a machine. */
function recordListening(
  { view, placer, watchers }: Leader,
  unit: string,
  port: number,
  addresses: readonly string[],
): void {
  const known = view.listening.get(unit);
  if (addresses.length === 0 || known?.get(port)?.join() === addresses.join()) return;
  view.listening.set(unit, new Map(known).set(port, addresses));
  const users = view.catalog.claimants(portClaim({ protocol: "tcp", port }));
  placer.consider(
    users.filter((user) => placer.refusals(user).length > 0),
    false,
  );
  watchers.touch(users);
}

/** Checks the ports of a running unit once. Never rejects. */
async function checkPorts(context: Leader, check: PortCheck): Promise<PortResult> {
  try {
    return await probePorts(context, check);
  } catch (error) {
    return { kind: "unable", reason: `its ports could not be checked: ${describeError(error)}` };
  }
}

async function probePorts(leader: Leader, check: PortCheck): Promise<PortResult> {
  const { view, controllers } = leader;
  const { unit, machine, proxies, history } = check;
  const { machines } = view.state;
  const [link, address] = [controllers.get(machine)?.link, machines.get(machine)?.address];
  if (!unit || !link || address === undefined)
    return { kind: "unable", reason: "its machine is not connected" };
  const isReady = (id: string): boolean => controllers.get(id)?.phase === "ready";
  const listeners = await link.findListeners(unit.name, checkedPorts(unit));
  const healthCheck = unit.flotilla.health?.check;
  const mayBeLocal =
    isEarlierDefinition(view.state, unit.name) &&
    checkedPorts(unit).every((port) => proxyMachines(view, proxies, unit, port).length === 0);
  const ports = checkedPorts(unit).map((port) => {
    const clients = proxyMachines(view, proxies, unit, port);
    const isHealthChecked = healthCheck?.kind !== "exec" && healthCheck?.port === port;
    return {
      port,
      listeners,
      clients,
      isRouted: clients.length > 0,
      isHealthChecked,
      isForwarded: port === privatePortOf(unit),
      containerPort: containerPortOf(unit, port),
      mayBeLocal,
      ...neighboursOf(view, unit),
    };
  });
  for (const facts of ports) recordListening(leader, unit.name, facts.port, ownAddresses(facts));
  const verdict = (attempts: readonly (readonly Attempt[])[]) =>
    faultAmong(
      ports.map((facts, index) => ({ ...facts, fault: judgePort(facts, attempts[index] ?? []) })),
      isProxy(unit),
    );
  const early = verdict([]);
  if (!early) return { kind: "good" };
  if (ports.some(hasRival)) return early;

  // NAT rules may apply only to connections from outside. A firewall can delay those, so a start does not begin with them.
  const isDoubtful = history.hasPassed || history.failingMs >= 1_000;
  const peers = isDoubtful
    ? [...controllers.keys()].filter((id) => id !== machine && isReady(id)).slice(0, 1)
    : [];
  const attempt = async (id: string, port: number, isProxy: boolean): Promise<Attempt[]> => {
    const [from, record] = [controllers.get(id)?.link, machines.get(id)];
    if (!from || !record) return [];
    return [
      {
        machine: id,
        name: givenName(record) ?? record.address,
        isProxy,
        error: await from.tryPort(address, port),
      },
    ];
  };
  check.onConnecting();
  const attempts = ports.map(async (facts) => {
    const { port, clients, isRouted } = facts;
    const others = isRouted ? chooseProxies(clients.filter(isReady), history) : peers;
    const from = needsAttempts(facts) ? [...new Set([machine, ...others])] : [];
    return (await Promise.all(from.map((id) => attempt(id, port, clients.includes(id))))).flat();
  });
  return verdict(await Promise.all(attempts)) ?? { kind: "good" };
}

// Activations

/** Reports the units that remain activating for long, because no timeout of systemd may end that. */
function watchActivations(context: LeaderContext): Part & { of(unit: string): CheckedHealth | undefined } {
  const { view, clock, situation } = context;
  const watches = new Map<string, { lateAfterMs?: number; cancel(): void }>();
  const look = (unit: string): void => {
    const periodMs = activationPeriodMs(situation(), unit);
    if (periodMs === undefined) {
      watches.get(unit)?.cancel();
      watches.delete(unit);
    } else if (!watches.has(unit)) {
      const cancel = clock.after(periodMs, () => {
        watches.set(unit, { lateAfterMs: periodMs, cancel });
        context.observed([unit]);
      });
      watches.set(unit, { cancel });
    }
  };
  return {
    look: (units) => {
      for (const unit of units) look(unit);
    },
    of: (name) => {
      const { lateAfterMs } = watches.get(name) ?? {};
      if (lateAfterMs === undefined || activationPeriodMs(situation(), name) === undefined) return undefined;
      const reason = `it has not become ready within ${lateAfterMs / 1000} s`;
      return view.catalog.get(name)?.rollsBackWhenLate
        ? { health: "unhealthy", reason }
        : lateHealth(view, name, reason);
    },
    end: () => {
      for (const { cancel } of watches.values()) cancel();
    },
  };
}

// Health checks

/** Runs the checks of HealthCheck= and Port= on the machines of the units, over the leader's connections. */
interface HealthChecks extends Part, Pick<PortChecks, "warningOf"> {
  /**
   * The health of a unit on one machine, or else on the worst one. Undefined: it has no HealthCheck=, and nothing is wrong with its
   * ports. `unknown`: it does not run, or its machine is not ready.
   */
  of(unit: string, machine?: string): CheckedHealth | undefined;
  /** The same for clients that do not use a proxy. */
  readonly direct: Checks;
}

function createHealthChecks(context: Leader): HealthChecks {
  const { view, clock, propose, situation } = context;
  const answers = new Map<string, HealthAnswers>();
  const ports = createPortChecks(context);
  const activations = watchActivations(context);

  const check = async (unit: string, { placement, options }: Extract<HealthTask, { do: "check" }>) => {
    const { generation, machine } = placement;
    const known = answers.get(unit);
    const isKnown = known?.generation === generation && known.options === options;
    const before = isKnown
      ? known
      : {
          generation,
          options,
          history: unchecked,
          wasHealthy: wasHealthy(situation(), placement),
          fromMs: clock.now(),
          atMs: 0,
        };
    answers.set(unit, before);
    const result = await unlessCutOff(context, machine, (link) =>
      link.checkHealth(options.check, options.timeoutMs, pauseLocksOf(view, unit)),
    );
    if (!result || answers.get(unit) !== before) return;
    const atMs = clock.now();
    const isPaused = result.kind === "bad" && result.isPaused;
    const after = {
      ...before,
      fromMs: before.fromMs + (isPaused ? atMs - Math.max(before.atMs, before.fromMs) : 0),
      history: addCheckResult(
        before.history,
        result,
        withStartPeriod(view, unit, options),
        atMs - before.fromMs,
      ),
      atMs,
    };
    answers.set(unit, after);
    const now = situation();
    if (currentHealth(now, unit, before) !== currentHealth(now, unit, after)) context.observed([unit]);
  };
  const queue = createQueue<HealthTask>(context, {
    decide: (unit) => {
      const verdict = decideHealth(situation(), unit, answers.get(unit));
      return verdict.task?.do === "check" && releases.isPaused(unit) ? {} : verdict;
    },
    perform: async (unit, task) =>
      task.do === "check" ? check(unit, task) : void resultOf(await propose(task.command)),
  });
  const healthCheckOf = (unit: string): CheckedHealth | undefined => {
    const late = activations.of(unit);
    if (late || !view.catalog.get(unit)?.flotilla.health) return late;
    const now = situation();
    if (hasCompleted(now, unit)) return undefined;
    const known = answers.get(unit);
    const reason = known?.history.reason ?? healthFailureOf(view.state, unit)?.reason ?? null;
    const isKnown = known !== undefined && runningPlacement(now, unit)?.generation === known.generation;
    if (!isKnown) return { health: "unknown", reason };
    const health = currentHealth(now, unit, known);
    return health === "unhealthy" && isStarting(view, unit, known)
      ? lateHealth(view, unit, reason)
      : { health, reason };
  };
  const healthWith = (unit: string, ofPorts: CheckedHealth | undefined): CheckedHealth | undefined =>
    // The ports come first: an answer to HealthCheck= means nothing until the port is known to be the unit's.
    ofPorts ? worstHealth([ofPorts, healthCheckOf(unit)]) : healthCheckOf(unit);
  const directHealth = (unit: string, machine?: string): CheckedHealth | undefined => {
    const ofPorts = ports.of(unit, machine);
    return healthWith(unit, ofPorts?.concernsOnlyProxies ? undefined : ofPorts);
  };
  const checkedHealth: HealthChecks["of"] = (unit, machine) => healthWith(unit, ports.of(unit, machine));
  const releases = watchIdleReleases(context, { healthChecks: { of: checkedHealth } });
  return {
    look: (units) => {
      for (const unit of units) if (answers.has(unit) && isKnownDown(situation(), unit)) answers.delete(unit);
      for (const part of [releases, queue, ports, activations]) part.look(units);
    },
    of: (unit, machine) => {
      const health = checkedHealth(unit, machine);
      return health?.code === "slow-start" && releases.isIdle(unit) ? idleHealth(health) : health;
    },
    warningOf: ports.warningOf,
    direct: { healthChecks: { of: directHealth } },
    end: () => {
      for (const part of [releases, queue, ports, activations]) part.end();
    },
  };
}

// Roles

/** Asks units with Role= which of their roles they have now. The units decide that among themselves, so it is not recorded. */
interface Roles extends Part {
  /** Since when a unit has the role; undefined: it does not. `unknown`: there is no recent answer. */
  of(unit: string, role: string): Tenure | "unknown" | undefined;
}

export interface Tenure {
  /** By the leader's clock, in milliseconds. */
  readonly sinceMs: number;
}

/** The pause between two checks, and the longest time of one, in milliseconds. */
const INTERVAL_MS = 500;
const TIMEOUT_MS = 1_000;
/** An older answer is ignored, because the machine may be cut off. */
const SILENCE_MS_MAX = 2_000;

/** What one start of a unit has answered. */
interface Answers {
  readonly generation: number;
  readonly roles: readonly Role[];
  /** The last answer about each role. Without `sinceMs` the unit did not have it. */
  readonly byRole: Map<string, { readonly sinceMs: number | undefined; readonly atMs: number }>;
  askedMs: number;
}

function createRoles(context: LeaderContext): Roles {
  const { view, clock, controllers, situation } = context;
  const answers = new Map<string, Answers>();
  const rolesOf = (unit: string) => view.catalog.get(unit)?.flotilla.roles ?? [];
  const answersOf = (unit: string, { generation }: Placement): Answers | undefined => {
    const known = answers.get(unit);
    return known?.generation === generation && known.roles === rolesOf(unit) ? known : undefined;
  };

  const ask = async (machine: string, { byRole }: Answers, { name, check }: Role): Promise<boolean> => {
    const result = await controllers.get(machine)?.link?.checkHealth(check, TIMEOUT_MS);
    const before = byRole.get(name);
    // A unit that does not answer may still have the role. If another one gets it meanwhile, that one's `sinceMs` is newer.
    if (!result || result.kind === "unable" || (result.kind === "bad" && result.isSilent)) return false;
    const sinceMs = result.kind === "good" ? (before?.sinceMs ?? clock.now()) : undefined;
    byRole.set(name, { sinceMs, atMs: clock.now() });
    return sinceMs !== before?.sinceMs;
  };
  const queue = createQueue<Placement>(context, {
    decide: (unit) => {
      const placement = rolesOf(unit).length > 0 ? runningPlacement(situation(), unit) : undefined;
      if (!placement) return {};
      const againMs = (answersOf(unit, placement)?.askedMs ?? -INTERVAL_MS) + INTERVAL_MS - clock.now();
      return againMs > 0 ? { againMs } : { task: placement };
    },
    perform: async (unit, placement) => {
      const { generation, machine } = placement;
      const roles = rolesOf(unit);
      const known = answersOf(unit, placement) ?? { generation, roles, byRole: new Map(), askedMs: 0 };
      answers.set(unit, known);
      const changes = await Promise.all(roles.map((role) => ask(machine, known, role)));
      known.askedMs = clock.now();
      if (changes.includes(true)) context.observed([unit]);
    },
  });
  return {
    look: (units) => {
      for (const unit of units) if (answers.has(unit) && isKnownDown(situation(), unit)) answers.delete(unit);
      queue.look(units);
    },
    of: (unit, role) => {
      if (!rolesOf(unit).some(({ name }) => name === role)) return undefined;
      const placement = view.state.placements.get(unit);
      if (!placement || isKnownDown(situation(), unit)) return undefined;
      const byRole = answersOf(unit, placement)?.byRole.get(role);
      if (!controllers.get(placement.machine)?.units || !byRole || clock.now() - byRole.atMs > SILENCE_MS_MAX)
        return "unknown";
      return byRole.sinceMs === undefined ? undefined : { sinceMs: byRole.sinceMs };
    },
    end: queue.end,
  };
}

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly healthChecks: HealthChecks;
    readonly crashes: Crashes;
    readonly restarts: Part;
    readonly roles: Roles;
    /** Acts on units that have failed. */
    readonly failures: RecoveryController;
    /** Acts on units that are unhealthy. */
    readonly remedies: RecoveryController;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    {
      name: "failures",
      watches: ["units"],
      create: (leader) =>
        createRecoveryController(leader, leader.plannedMoves, (now, unit) =>
          afterPeers(now, leader, unit, decideFailure(now, unit)),
        ),
    },
    { name: "healthChecks", watches: ["units"], create: createHealthChecks },
    { name: "crashes", watches: ["units"], create: recordCrashes },
    { name: "restarts", watches: ["units"], create: createCrashLoopDetector },
    {
      name: "remedies",
      watches: ["units"],
      create: (leader) =>
        createRecoveryController(leader, leader.plannedMoves, (now, unit) =>
          afterPeers(now, leader, unit, decideRemedy(now, unit)),
        ),
    },
    { name: "roles", watches: ["units"], create: createRoles },
  ],
};
