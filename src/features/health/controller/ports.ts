import { givenName } from "../../../core/cluster/naming.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { servingStatusOn, startOn } from "../../../core/leader/decisions/status.ts";
import { createQueue, type Part, type Verdict } from "../../../core/leader/queue.ts";
import { definitionOn } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { isProxy } from "../../proxy/decisions/upstreams.ts";
import { type CheckedHealth, isBeingVerified } from "../decisions/health.ts";
import { type Attempt, faultAmong, hasRival, judgePort, needsAttempts } from "../decisions/port-findings.ts";
import {
  addResult,
  checkedMachines,
  checkedPorts,
  checkIntervalMs,
  chooseProxies,
  isPresumedReady,
  neighboursOf,
  nextCheckAtMs,
  noChecks,
  type PortHistory,
  type PortResult,
  portHealth,
  proxyMachines,
  worstHealth,
} from "../decisions/port-health.ts";

/** Checks that the ports of running units belong to them, and that their clients can connect. */
export interface PortChecks extends Part {
  /** Undefined: nothing is wrong, or the unit does not run. */
  of(unit: string, machine?: string): CheckedHealth | undefined;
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

/** A new leader may have a failover to make, so its checks of running units wait. */
const SETTLING_MS = 5_000;

export function createPortChecks(context: LeaderContext): PortChecks {
  const { view, clock, controllers, situation } = context;
  const { state, catalog } = view;
  const proxies = new Set<string>();
  /** By `UNIT MACHINE`. */
  const runs = new Map<string, Run>();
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
      const before = JSON.stringify(healthOn(name, machine));
      apply();
      if (before !== JSON.stringify(healthOn(name, machine))) context.observed([name]);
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

  // Units that run already must not all leave DNS and be checked at once whenever the leader changes.
  for (const [unit, record] of state.units)
    for (const machine of isBeingVerified(view, unit) ? [] : checkedMachines(view, unit)) {
      const { generation } = state.placements.get(unit) ?? record;
      const firstCheckAtMs = clock.now() + SETTLING_MS + runs.size * 100;
      runs.set(`${unit} ${machine}`, { generation, isPresumed: true, firstCheckAtMs, history: noChecks });
    }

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

/** Checks the ports of a running unit once. Never rejects. */
async function checkPorts(context: LeaderContext, check: PortCheck): Promise<PortResult> {
  try {
    return await examine(context, check);
  } catch (error) {
    return { kind: "unable", reason: `its ports could not be checked: ${describeError(error)}` };
  }
}

async function examine({ view, controllers }: LeaderContext, check: PortCheck): Promise<PortResult> {
  const { unit, machine, proxies, history } = check;
  const { machines } = view.state;
  const [link, address] = [controllers.get(machine)?.link, machines.get(machine)?.address];
  if (!unit || !link || address === undefined)
    return { kind: "unable", reason: "its machine is not connected" };
  const isReady = (id: string): boolean => controllers.get(id)?.phase === "ready";
  const listeners = await link.findListeners(unit.name, checkedPorts(unit));
  const healthCheck = unit.flotilla.health?.check;
  const ports = checkedPorts(unit).map((port) => {
    const clients = proxyMachines(view, proxies, unit, port);
    const isHealthChecked = healthCheck?.kind !== "exec" && healthCheck?.port === port;
    return {
      port,
      listeners,
      clients,
      isRouted: clients.length > 0,
      isHealthChecked,
      ...neighboursOf(view, unit),
    };
  });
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
