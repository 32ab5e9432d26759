// Judges what the machines report about the TCP ports of one running unit.

import type { Holder, Listener } from "../scripts/ports.ts";

export interface PortFault {
  readonly kind: "closed" | "loopback" | "foreign" | "unreachable";
  readonly reason: string;
  /** The proxies' machines that could not connect. */
  readonly from?: readonly string[];
}

export interface PortFacts {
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
}

/** A connection to the port at the address of the unit's machine. */
export interface Attempt {
  readonly machine: string;
  /** The machine as people call it. */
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

/** Whether another process gets connections that are meant for the unit. */
export const hasRival = (facts: PortFacts): boolean => sortListeners(facts).rival !== undefined;

/** Undefined: the port is served. */
export function judgePort(facts: PortFacts, attempts: readonly Attempt[]): PortFault | undefined {
  const { port } = facts;
  const { own, foreign, isExposed, isServed, rival } = sortListeners(facts);
  if (rival) return heldBy(rival);
  if (isServed) return undefined;
  const failed = attempts.filter(({ error }) => error !== undefined);
  if (failed.length < attempts.length) return unreachable(port, failed);
  if (isExposed)
    return {
      kind: "closed",
      reason: `port ${port} accepts no connections at the machine's address: ${failed[0]?.error}`,
    };
  const advice = `make the service listen on all addresses (0.0.0.0 or ::)${facts.isRouted ? "" : ", or remove Port="}`;
  if (own.length > 0) return { kind: "loopback", reason: `port ${port} listens on loopback only; ${advice}` };
  return foreign[0] ? heldBy(foreign[0]) : { kind: "closed", reason: `nothing listens on port ${port}` };
}

function heldBy({ port, holders: [holder] }: Listener): PortFault {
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
