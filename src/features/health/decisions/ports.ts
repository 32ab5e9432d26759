// A unit with Port= may run and still be useless: it may listen only on loopback, another process may have its port, or
// a firewall may block its proxy. This file finds such faults in what the machines report (`judgePort`), and turns a
// series of checks into the unit's health (`portHealth`). ../controller/ports.ts makes the checks.

import type { ClusterState } from "../../../core/cluster/state.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import { definitionOn, type View } from "../../../core/schedule/view.ts";
import { isPart, type Unit } from "../../../core/unit/unit.ts";
import { isUpstreamOf, portFor } from "../../proxy/options.ts";
import type { Holder, Listener } from "../scripts.ts";
import { type CheckedHealth, isBeingVerified, UNABLE_MAX } from "./health.ts";

interface PortFault {
  readonly kind: "closed" | "loopback" | "foreign" | "unreachable";
  readonly reason: string;
  /** The proxies' machines that could not connect. */
  readonly from?: readonly string[];
  /** It ends in a warning, and the unit counts as ready. */
  readonly isTolerated?: true;
}

interface PortFacts {
  readonly port: number;
  readonly listeners: readonly Listener[];
  /** The units whose processes may hold the port. */
  readonly owners: readonly string[];
  /** Whether a proxy sends requests to the port. */
  readonly isRouted: boolean;
  /** Whether the unit may be meant only for clients on its own machine. */
  readonly hasLocalClients: boolean;
  /** Whether HealthCheck= connects to the port at 127.0.0.1. */
  readonly isHealthChecked: boolean;
  /** Whether the cluster forwards connections to the port, which is meant to be on loopback. */
  readonly isForwarded?: boolean;
  /** The port of a container to which it leads. */
  readonly containerPort?: number | undefined;
  /** Whether a listener on loopback draws only a warning. */
  readonly mayBeLocal?: boolean;
}

/** A connection to the port at the address of the unit's machine. */
export interface Attempt {
  readonly machine: string;
  /** The name of the machine in messages. */
  readonly name: string;
  readonly isProxy: boolean;
  /** Undefined: it succeeded. */
  readonly error: string | undefined;
}

/** 127.0.0.1 in the kernel's notation. */
const LOCALHOST = "0100007F";

/** Container engines publish a unit's ports from their own cgroups. */
const ENGINES = /^(?:snap\.)?(?:docker|containerd|podman|libpod|crio|machine|lxc|lxd|incus)[-.]/;

/** Only a process that certainly is not the unit's counts: a wrong verdict would take a working service out of DNS. */
function isForeign({ pid, cgroup, isOlder }: Holder, owners: readonly string[]): boolean {
  const path = cgroup.split("/");

  // systemd holds the sockets of socket units.
  if (pid === 1) return !owners.some((name) => name.endsWith(".socket"));
  if (path.some((name) => owners.includes(name))) return false;
  if (path.some((name) => !name.endsWith(".slice") && ENGINES.test(name))) return false;

  const unit = unitIn(cgroup) ?? "";

  // PAMName= and su move a unit's processes to a user's session.
  return isOlder || (unit.endsWith(".service") && !path.includes("user.slice"));
}

const unitIn = (cgroup: string): string | undefined =>
  cgroup.split("/").find((name) => name.endsWith(".service") || name.endsWith(".scope"));

function sortListeners({ listeners, port, owners, isRouted, hasLocalClients, isHealthChecked }: PortFacts) {
  const all = listeners.filter((listener) => listener.port === port);
  const foreign = all.filter(
    ({ holders }) => holders.length > 0 && holders.every((one) => isForeign(one, owners)),
  );

  const own = all.filter((listener) => !foreign.includes(listener));
  const isExposed = own.some(({ isLoopback }) => !isLoopback);
  const isServed = !isRouted && (isExposed || (own.length > 0 && hasLocalClients));

  const takesConnections = ({ address, isLoopback }: Listener): boolean =>
    // With SO_REUSEPORT, two programs share an address and each gets a part of the connections.
    own.some((one) => one.address === address) ||
    (isLoopback ? isHealthChecked && address.endsWith(LOCALHOST) : !isExposed && !isServed);

  return { own, foreign, isExposed, isServed, rival: foreign.find(takesConnections) };
}

/**
 * Whether the listeners leave the verdict open. Without a visible listener, a container engine may still forward the port with
 * NAT rules. A port that no proxy uses is not tried through the firewall, which may admit only some clients on purpose.
 */
export const needsAttempts = (facts: PortFacts): boolean => !sortListeners(facts).isServed;

/** The IP addresses on which the unit itself has the port open. */
export const ownAddresses = (facts: PortFacts): string[] =>
  sortListeners(facts)
    .own.map(({ address }) => ipOf(address))
    .sort();

/** The kernel writes an address as little-endian words. An IPv4 address that is mapped to IPv6 counts as itself. */
function ipOf(address: string): string {
  const words = address.replace(/^0{16}FFFF0000/, "").match(/.{8}/g) ?? [];
  const bytes = words.flatMap((word) => word.match(/../g)?.reverse() ?? []);
  if (words.length === 1) return bytes.map((byte) => Number.parseInt(byte, 16)).join(".");

  return new URL(`http://[${bytes.join("").match(/.{4}/g)?.join(":")}]`).hostname.slice(1, -1);
}

/** Whether another process gets connections that are meant for the unit. */
export const hasRival = (facts: PortFacts): boolean => sortListeners(facts).rival !== undefined;

/** Undefined: the port is served. */
export function judgePort(facts: PortFacts, attempts: readonly Attempt[]): PortFault | undefined {
  const { port, containerPort } = facts;
  const { own, foreign, isExposed, isServed, rival } = sortListeners(facts);
  if (rival) return foreignPortFault(rival);
  if (isServed) return undefined;

  const failed = attempts.filter(({ error }) => error !== undefined);
  if (failed.length < attempts.length) return unreachable(port, failed);

  const target = containerPort
    ? `; it leads to port ${containerPort} of the container, where the service must listen on all addresses (0.0.0.0)`
    : "";

  if (isExposed || facts.isForwarded) {
    return {
      kind: "closed",
      reason: `port ${port} accepts no connections at the machine's address: ${failed[0]?.error}${target}`,
    };
  }

  const advice = `make the service listen on all addresses (0.0.0.0 or ::)${facts.isRouted ? "" : ", or remove Port="}`;
  if (own.length > 0) {
    return {
      kind: "loopback",
      reason: `port ${port} listens on loopback only; ${advice}`,
      ...(facts.mayBeLocal && { isTolerated: true }),
    };
  }

  return foreign[0]
    ? foreignPortFault(foreign[0])
    : { kind: "closed", reason: `nothing listens on port ${port}` };
}

function foreignPortFault({ port, holders: [holder] }: Listener): PortFault {
  const unit = unitIn(holder?.cgroup ?? "");
  const who = `${holder?.name} (PID ${holder?.pid}${unit === undefined ? "" : `, in ${unit}`})`;
  return { kind: "foreign", reason: `port ${port} is held by another process: ${who}` };
}

function unreachable(port: number, failed: readonly Attempt[]): PortFault | undefined {
  const proxies = failed.filter(({ isProxy }) => isProxy);
  if (proxies.length === 0) return undefined;

  const names = proxies.map(({ name }) => name).sort();
  return {
    kind: "unreachable",
    reason: `port ${port} is not reachable from the proxy on ${names.join(", ")}: ${proxies[0]?.error}; allow it in the firewall`,
    from: proxies.map(({ machine }) => machine),
  };
}

/**
 * The fault of a unit with these ports. It may open some of them only at times, unless a proxy depends on them. A proxy that has
 * no routes yet opens none.
 */
export function faultAmong(
  ports: readonly { readonly isRouted: boolean; readonly fault: PortFault | undefined }[],
  isProxy: boolean,
): PortFault | undefined {
  const isSatisfied = isProxy || ports.some(({ fault }) => fault === undefined);

  const counts = ({ isRouted, fault }: (typeof ports)[number]): boolean =>
    isRouted || !isSatisfied || fault?.kind === "foreign";

  const faults = ports.filter(counts).flatMap(({ fault }) => fault ?? []);
  return (
    faults.find(({ kind }) => kind === "foreign") ?? faults.find(({ kind }) => kind !== "closed") ?? faults[0]
  );
}

// Turns the checks of a unit's ports into its health. The result is never recorded as a health failure, so it restarts and
// moves nothing: neither would change a bind address or a firewall.

export type PortResult =
  PortFault | { readonly kind: "good" } | { readonly kind: "unable"; readonly reason: string };

/** The checks of one run of a unit on one machine. Times are on the leader's clock, in milliseconds. */
export interface PortHistory {
  readonly checks: number;
  readonly atMs: number;
  readonly hasPassed: boolean;
  /** The fault that the last completed check found, and for how long it has lasted. */
  readonly fault: PortFault | undefined;
  readonly failingMs: number;
  /** The checks in a row that could not be made. */
  readonly unable: { readonly count: number; readonly reason: string } | undefined;
}

export const noChecks: PortHistory = {
  checks: 0,
  atMs: 0,
  hasPassed: false,
  fault: undefined,
  failingMs: 0,
  unable: undefined,
};

/** How long a fault has to last after a start. A service gets systemd's default start timeout to open its port. */
const limitsMs = { foreign: 0, unreachable: 5_000, loopback: 10_000, closed: 90_000 } as const;

/** How long the ports of a unit that is known to work may fail before it stops being ready. */
const TOLERANCE_MS = 10_000;

/** The time between two checks of working ports. It grows with the cluster, so that the leader makes four checks a second at most. */
export const checkIntervalMs = (runs: number): number => Math.max(30_000, runs * 250);

export function addResult(before: PortHistory, result: PortResult, atMs: number): PortHistory {
  const checks = before.checks + 1;
  if (result.kind === "good") return { ...noChecks, checks, atMs, hasPassed: true };
  if (result.kind === "unable") {
    return {
      ...before,
      checks,
      atMs,
      unable: { count: (before.unable?.count ?? 0) + 1, reason: result.reason },
    };
  }

  // Each kind has its own limit: the time that a port was closed must not count against a single failed connection.
  const isSame = before.fault?.kind === result.kind;
  const failingMs = isSame ? before.failingMs + (before.unable ? 0 : atMs - before.atMs) : 0;
  return { ...before, checks, atMs, fault: result, failingMs, unable: undefined };
}

export function nextCheckAtMs({ atMs, fault, failingMs, unable }: PortHistory, intervalMs: number): number {
  if (unable) return atMs + Math.min(unable.count * 1_000, intervalMs);
  return atMs + (fault ? Math.min(Math.max(failingMs / 8, 200), intervalMs / 3) : intervalMs);
}

/** A service may listen on loopback only while it starts, so a tolerated fault also delays its readiness at first. */
export const portWarning = ({ fault, failingMs }: PortHistory): string | undefined =>
  fault?.isTolerated && failingMs >= limitsMs.loopback ? fault.reason : undefined;

/**
 * The unit's health according to its ports; undefined if nothing is wrong. With `isPresumed`, the unit counts as ready until
 * checks show otherwise.
 */
export function portHealth(
  history: PortHistory,
  isPresumed: boolean,
  startPeriodMs = 0,
): CheckedHealth | undefined {
  const { hasPassed, fault, failingMs, unable } = history;
  if (portWarning(history)) return undefined;

  if (fault) {
    const { kind, reason } = fault;
    const firstMs =
      kind === "closed" || kind === "loopback" ? Math.max(limitsMs[kind], startPeriodMs) : limitsMs[kind];
    if (failingMs >= (hasPassed ? Math.min(firstMs, TOLERANCE_MS) : firstMs)) {
      return { health: "unhealthy", reason, code: codes[kind], concernsOnlyProxies: kind === "unreachable" };
    }
  }

  if (hasPassed) return undefined;
  if (unable && unable.count >= UNABLE_MAX) return { health: "unable", reason: unable.reason };
  if (isPresumed && failingMs < TOLERANCE_MS) return undefined;

  return { health: "starting", reason: fault?.reason ?? unable?.reason ?? null };
}

/** A closed port has no code of its own, because it may be a slow start like any other. */
const codes = {
  foreign: "port-taken",
  unreachable: "port-unreachable",
  loopback: "port-unreachable",
  closed: undefined,
} as const;

/** The worst of several results. Among equals, the first one counts. */
export function worstHealth(all: readonly (CheckedHealth | undefined)[]): CheckedHealth | undefined {
  const order = ["unhealthy", "unable", "starting", "unknown", "healthy"] as const;
  return order.flatMap((health) => all.find((one) => one?.health === health) ?? [])[0];
}

/** The TCP ports that are checked. The hook of a replica set reports on its instances, which close their ports at times. */
export const checkedPorts = (unit: Unit | undefined): number[] =>
  !unit || unit.flotilla.primary
    ? []
    : [...new Set(unit.flotilla.ports.flatMap(({ port, protocol }) => (protocol === "tcp" ? port : [])))];

/** The machines on which the ports of a unit are checked while it runs there. */
export function checkedMachines({ state, catalog }: View, unit: string): string[] {
  if (checkedPorts(catalog.get(unit)).length === 0) return [];

  return catalog.globals.has(unit)
    ? [...state.machines.keys()]
    : [state.placements.get(unit)?.machine ?? []].flat();
}

/** A failover does not wait for the check, unless another process could get requests from a proxy or pass HealthCheck=. */
export function isPresumedReady(view: View, proxies: ReadonlySet<string>, name: string): boolean {
  const unit = view.catalog.get(name);
  if (!unit || unit.flotilla.health || !hasFailedOver(view.state, name) || isBeingVerified(view, name)) {
    return false;
  }

  return checkedPorts(unit).every((port) => proxyMachines(view, proxies, unit, port).length === 0);
}

/** Whether the present start of a unit is the first one after the loss of its machine. */
function hasFailedOver(state: ClusterState, unit: string): boolean {
  const [before, present] = state.stays.get(unit)?.slice(-2) ?? [];
  const isFirst = present !== undefined && present.generation === state.placements.get(unit)?.generation;
  return isFirst && before?.left?.proof !== "stopped";
}

/** Who may hold a unit's ports, and who may use them on loopback. */
export function neighboursOf(
  { catalog, state }: View,
  unit: Unit,
): Pick<PortFacts, "owners" | "hasLocalClients"> {
  const group = catalog.group(unit.name);

  const isClient = (name: string): boolean =>
    name !== unit.name && name.endsWith(".service") && !isPart(name);

  const isStationary = unit.fleet.isGlobal || unit.fleet.machineId !== undefined || state.machines.size === 1;
  return {
    // A unit may publish the port of a service that it requires, even of one that belongs to the machine.
    owners: [...group, ...unit.requires, ...unit.triggers, ...unit.fleet.machineOf].filter(
      (name) => !name.endsWith(".slice"),
    ),
    hasLocalClients: isStationary || group.some(isClient),
  };
}

/** The machines on which one of these proxies sends requests to this port of the unit. */
export function proxyMachines(view: View, proxies: Iterable<string>, unit: Unit, port: number): string[] {
  const { state, catalog } = view;
  const launched = [...proxies].filter((proxy) => state.units.get(proxy)?.desired === "launched");

  const routes = (proxy: Unit | undefined): boolean =>
    [
      ...(proxy?.flotilla.upstreams.filter((upstream) => isUpstreamOf(upstream, unit.name)) ?? []),
      ...(proxy?.flotilla.proxy?.isShared ? unit.flotilla.routes : []),
    ].some((target) => portFor(target, unit.flotilla.ports) === port);

  return [...state.machines.values()]
    .filter((machine) =>
      launched.some(
        (proxy) =>
          routes(definitionOn(view, proxy, machine.id)) &&
          (catalog.globals.has(proxy)
            ? isGlobalLoadedOn(view, proxy, machine)
            : view.homeOf(proxy) === machine.id),
      ),
    )
    .map(({ id }) => id);
}

const PROXIES_PER_CHECK = 3;

/** The proxies' machines that try the port in the next check: those that failed last time, and the others in turn. */
export function chooseProxies(machines: readonly string[], { checks, fault }: PortHistory): string[] {
  const first = (checks * PROXIES_PER_CHECK) % Math.max(1, machines.length);
  const failed = machines.filter((machine) => fault?.from?.includes(machine));
  return [...new Set([...failed, ...machines.slice(first), ...machines])].slice(0, PROXIES_PER_CHECK);
}
