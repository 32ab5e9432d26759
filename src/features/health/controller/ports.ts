// A unit with Port= is ready only when it listens there, and its proxies can connect. This controller checks that after
// each start, and then at intervals: it lists the listening processes on the machine, and tries a connection if they
// leave a doubt. ../decisions/ports.ts judges the results.

import { givenName } from "../../../core/cluster/machine-names.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { servingStatusOn, startOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent, type Verdict } from "../../../core/leader/queue.ts";
import { definitionOn } from "../../../core/schedule/view.ts";
import { portClaim } from "../../../core/unit/claim.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { containerPortOf, privatePortOf } from "../../containers/decisions/published-ports.ts";
import { isProxy } from "../../proxy/options.ts";
import { type CheckedHealth, isBeingVerified, lateHealth } from "../decisions/health.ts";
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
} from "../decisions/ports.ts";
import { hasCompleted, hasStartLimit } from "../decisions/slow-starts.ts";
import { isEarlierDefinition } from "../state.ts";

/** Checks that the ports of running units belong to them, and that their clients can connect. */
export interface PortChecks extends LeaderComponent {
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
  for (const [unit, record] of state.units) {
    for (const machine of isBeingVerified(view, unit) ? [] : checkedMachines(view, unit)) {
      const { generation } = state.placements.get(unit) ?? record;
      const firstCheckAtMs = clock.now() + SETTLING_MS + runs.size * 100;
      runs.set(`${unit} ${machine}`, { generation, isPresumed: true, firstCheckAtMs, history: noChecks });
    }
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
  if (!unit || !link || address === undefined) {
    return { kind: "unable", reason: "its machine is not connected" };
  }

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
