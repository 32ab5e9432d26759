// A container's published port is useless if the machine's firewall blocks it. This file derives the ports that each
// machine must admit, and turns the result of the test connections of ../controller.ts into a warning.

import { contextOf, listOf, valuesOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { recordedGeneration } from "../options/compose.ts";

export interface PortRange {
  /** Undefined: all addresses of the machine. */
  readonly address: string | undefined;
  readonly protocol: string;
  readonly first: number;
  readonly last: number;
}

/** Where Podman chooses the port for an item of `ports` that names none. */
const ephemeral = { first: 32_768, last: 60_999 };

/** The ports of the machine that lead to a container of a Compose project. */
function rangesOf(unit: Unit): PortRange[] {
  if (!unit.compose) return [];

  return valuesOf(contextOf(unit), "X-Container", "PublishPort").map(({ text }) => {
    const [, address, first, last = first] = /^(?:\[?(.+?)\]?:)?(\d*)(?:-(\d+))?:[^:]+$/.exec(text) ?? [];
    return {
      address: address === "0.0.0.0" || address === "::" ? undefined : address,
      protocol: text.endsWith("/udp") ? "udp" : "tcp",
      ...(first ? { first: Number(first), last: Number(last) } : ephemeral),
    };
  });
}

/** The container's port to which this TCP port of the machine leads. */
export function containerPortOf(unit: Unit, port: number): number | undefined {
  for (const { value } of listOf(contextOf(unit), "X-Container", "PublishPort")) {
    const [, first, last = first, target] =
      /(?<!\d)(\d+)(?:-(\d+))?:(\d+)(?:-\d+)?(?:\/tcp)?$/.exec(value) ?? [];
    if (Number(first) <= port && port <= Number(last)) return Number(target) + port - Number(first);
  }

  return undefined;
}

const isLoopback = ({ address = "" }: PortRange): boolean => address.startsWith("127.") || address === "::1";

/** The name of a Port= that is published on loopback, and forwarded only for the machines of the cluster. */
export const privatePortName = "route";

/** Above the ports that Linux assigns by itself, where services rarely listen. */
export const FIRST_PRIVATE_PORT = 61_000;

/** Replicas reach these ports of their project's services without `expose`: those of MySQL, PostgreSQL, Redis and MongoDB. */
export const databasePorts = [3306, 5432, 6379, 27_017];

export const privatePortOf = ({ compose, flotilla }: Unit): number | undefined =>
  compose && flotilla.ports.find(({ name }) => name === privatePortName)?.port;

export interface PublishedPorts {
  readonly publicPorts: readonly PortRange[];
  /** Those of Compose units that lack X-ComposeProject=. An upgrade must expose nothing, so ufw's rules for incoming connections apply. */
  readonly filteredPorts: readonly PortRange[];
}

/** The ports that a machine with these containers admits. */
export function publishedPortsOf(units: readonly Unit[]): PublishedPorts {
  const portsOf = (isEarlier: boolean): PortRange[] =>
    units
      .filter(({ text }) => (recordedGeneration(text) === 1) === isEarlier)
      .flatMap(rangesOf)
      .filter((range) => !isLoopback(range));

  return { publicPorts: portsOf(false), filteredPorts: portsOf(true) };
}

export interface Target {
  readonly host: string;
  readonly port: number;
}

/** The TCP ports that other machines should reach, one of each range. Any other address may be on a network that they lack. */
export function targetsOf(unit: Unit, machine: string, virtual: readonly string[]): Target[] {
  return rangesOf(unit).flatMap(({ address: host = machine, protocol, first: port }) => {
    const isDeclared = protocol === "tcp" && unit.flotilla.ports.some((one) => one.port === port);
    return isDeclared && (host === machine || virtual.includes(host)) ? { host, port } : [];
  });
}

/** The connections to a port. An undefined error is a success. */
export interface PortProbe {
  readonly port: number;
  readonly peers: readonly { readonly name: string; readonly error: string | undefined }[];
  /** From the container's own machine, which is tried only if no other one could connect. */
  readonly localError?: string | undefined;
}

export interface PortWarning {
  readonly message: string;
  /** How long the fault must last to be reported. */
  readonly afterMs: number;
}

/** Leaves time to repair the rules after a reload. */
const REPAIR_MS = 10_000;
const STARTING_MS = 90_000;

export const unchecked = (reason: string): PortWarning => ({
  message: `its ports could not be checked: ${reason}`,
  afterMs: STARTING_MS,
});

/** Without its rules Podman still holds a port open, so a connection would prove nothing. */
export const unrepaired = (reason: string): PortWarning => ({
  message: `its firewall rules cannot be restored: ${reason}; see journalctl -u flotilla-firewall on its machine`,
  afterMs: REPAIR_MS,
});

/** Many files publish ports that the service opens only if it is configured to, so one open port suffices. */
export function judgeProbes(probes: readonly PortProbe[]): PortWarning | undefined {
  const blocked = probes.filter(
    ({ peers, localError }) => !localError && peers.length > 0 && peers.every(({ error }) => error),
  );

  const list = (some: readonly PortProbe[]): string => some.map(({ port }) => port).join(", ");
  const peers = blocked[0]?.peers;
  if (peers) {
    return {
      message:
        `${peers.map(({ name }) => name).join(" and ")} cannot connect to port ${list(blocked)}: ${peers[0]?.error}; ` +
        "allow it in the provider's firewall and in the machine's forward chain " +
        "(ufw: ufw allow PORT, or ufw route allow CONTAINER-PORT if it has route rules; nftables: ct status dnat accept), or bind it to 127.0.0.1",
      afterMs: REPAIR_MS,
    };
  }

  if (probes.length === 0 || probes.some(({ localError }) => !localError)) return undefined;

  return {
    message: `nothing answers at port ${list(probes)}: ${probes[0]?.localError}; make the service listen on 0.0.0.0, at the container's port in ports`,
    afterMs: STARTING_MS,
  };
}
