// Works out the addresses at which clients reach a service, for listings and for the end of an apply.

import { isIPv6 } from "node:net";
import type { Leader } from "../../core/leader/leader.ts";
import type { Unit } from "../../core/unit/unit.ts";
import type { NamedPort } from "../../core/unit/values.ts";
import { privatePortOf } from "../../features/containers/decisions/published-ports.ts";
import { urlOf } from "../../features/proxy/options.ts";

/** Where clients reach a service of a Compose project. */
export function endpointsOf(leader: Leader, name: string): string[] | undefined {
  const { view } = leader;
  const unit = view.catalog.get(name);
  if (!unit?.compose || unit.flotilla.ports.length === 0) return undefined;
  return serviceEndpoints(leader, name, view.homeOf(name) ?? "");
}

/** Where clients reach any service while it runs on this machine. */
export function serviceEndpoints(leader: Leader, name: string, machineId: string): string[] {
  const { catalog, state } = leader.view;
  const unit = catalog.get(name);
  if (!unit) return [];

  // Replicas run outside the group, which has the virtual addresses.
  const virtual = [name, ...unit.requires].flatMap((one) => catalog.get(one)?.flotilla.addresses ?? []);
  const machine = state.machines.get(machineId);
  const usual = virtual.length > 0 || !machine ? virtual.map(({ ip }) => ip) : [machine.address];

  // A published port answers on every IPv4 address of its machine. Only the service itself knows where another port does.
  const others =
    unit.compose && machine
      ? [machine.address, machine.publicAddress ?? [], leader.publicAddresses.of(machineId)]
      : [];
  const hosts = [...usual, ...others.flat().filter((host) => !isIPv6(host))];
  const ports = unit.flotilla.ports.filter(({ port }) => port !== privatePortOf(unit));

  return [
    ...unit.flotilla.routes.map(urlOf),
    ...new Set(
      ports.flatMap((port) => hosts.map((host) => formatEndpoint(boundAddressOf(unit, port) ?? host, port))),
    ),
  ];
}

const formatEndpoint = (host: string, { port, protocol }: NamedPort): string =>
  `${host.includes(":") ? `[${host}]` : host}:${port}${protocol === "udp" ? "/udp" : ""}`;

/** The address in an item of `ports`, unless it stands for all addresses. */
function boundAddressOf({ text }: Unit, { port }: NamedPort): string | undefined {
  const items = [...text.matchAll(/^PublishPort=\[?([\da-f.:]+?)\]?:(\d+)(?:-(\d+))?:[^:\n]+$/gim)];
  const address = items.find(
    ([, , first, last = first]) => Number(first) <= port && port <= Number(last),
  )?.[1];
  return address === "0.0.0.0" || address === "::" ? undefined : address;
}
