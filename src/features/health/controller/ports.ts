import type { LeaderContext } from "../../../core/leader/context.ts";
import { servingStatusOn, startOn } from "../../../core/leader/decisions/status.ts";
import { createQueue, type Part, type Verdict } from "../../../core/leader/queue.ts";
import { definitionOn } from "../../../core/schedule/view.ts";
import { isProxy } from "../../proxy/decisions/upstreams.ts";
import { type CheckedHealth, isBeingVerified } from "../decisions/health.ts";
import {
  addResult,
  checkedMachines,
  checkIntervalMs,
  isPresumedReady,
  nextCheckAtMs,
  noChecks,
  type PortHistory,
  portHealth,
  worstHealth,
} from "../decisions/port-health.ts";
import { checkPorts } from "./port-check.ts";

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
