import { givenName } from "../../../core/cluster/naming.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError } from "../../../util/error.ts";
import { isProxy } from "../../proxy/decisions/upstreams.ts";
import { type Attempt, faultAmong, hasRival, judgePort, needsAttempts } from "../decisions/port-findings.ts";
import {
  checkedPorts,
  chooseProxies,
  neighboursOf,
  type PortHistory,
  type PortResult,
  proxyMachines,
} from "../decisions/port-health.ts";

interface PortCheck {
  readonly unit: Unit | undefined;
  readonly machine: string;
  readonly proxies: ReadonlySet<string>;
  readonly history: PortHistory;
  onConnecting(): void;
}

/** Checks the ports of a running unit once. Never rejects. */
export async function checkPorts(context: LeaderContext, check: PortCheck): Promise<PortResult> {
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
