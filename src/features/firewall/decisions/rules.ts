// Derives what scripts/firewall.sh is to allow and to close on a machine. Beside the published ports, it gets declarations:
//
//   network NAME                 Connections from outside this network reach only published ports.
//   routed PORT NETWORK...       Only the machines, their containers and these networks can connect to the port.
//   private PORT...              These are the cluster's private ports, to which no container can connect.
//   link NETWORK ADDRESS PORT UNIT MACHINE PRIVATE-PORT    See links.ts.

import type { View } from "../../../core/schedule/view.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { allowedNetworks } from "../../containers/decisions/allowed-networks.ts";
import {
  type PublishedPorts,
  privatePortOf,
  publishedPortsOf,
} from "../../containers/decisions/published-ports.ts";
import { projectOf } from "../../containers/options/compose.ts";
import { objectOf } from "../../containers/options/objects.ts";
import { isContainer } from "../../containers/options.ts";
import { isUpstreamOf, portFor, type Upstream } from "../../proxy/options.ts";
import { linksOf, replicaNetworkOf } from "./links.ts";

export interface FirewallSettings extends PublishedPorts {
  readonly privatePorts: readonly number[];
  /** The addresses that may connect to private and routed ports. */
  readonly machines: readonly string[];
  readonly declarations: readonly string[];
}

/** What the rules of one machine need to know of the units on the others. */
interface Overview {
  /** The targets of the routes that proxies have in their own configuration. */
  readonly proxied: readonly Upstream[];
  readonly privatePorts: readonly number[];
}

const cache = new WeakMap<object, Overview>();

function computeOverview(view: View): Overview {
  const units = storedUnits(view);
  const privatePorts = [...units.map(privatePortOf), ...linksOf(view).map(({ privatePort }) => privatePort)];

  return {
    proxied: units.flatMap(({ flotilla }) => (flotilla.proxy ? flotilla.upstreams : [])),
    privatePorts: [...new Set(privatePorts.filter((port) => port !== undefined))].sort(),
  };
}

function overviewOf(view: View): Overview {
  const version = view.catalog.version();
  const overview = cache.get(version) ?? computeOverview(view);
  cache.set(version, overview);
  return overview;
}

/** A Compose file says itself which ports are public, and its routes have private ports otherwise. */
export function routedPortsOf(view: View, unit: Unit): number[] {
  const { routes, ports } = unit.flotilla;
  if (ports.length === 0 || projectOf(unit) !== undefined) return [];

  const targets = [...routes, ...overviewOf(view).proxied.filter((one) => isUpstreamOf(one, unit.name))];
  return [...new Set(targets.flatMap((target) => portFor(target, ports) ?? []))];
}

function routedDeclarations(view: View, unit: Unit): string[] {
  return routedPortsOf(view, unit).map((port) =>
    ["routed", port, ...allowedNetworks({ ...unit, files: unit.attachments })].join(" "),
  );
}

export function networksOf({ catalog }: View, unit: Unit): string[] {
  if (!isContainer(unit.text) || projectOf(unit) === undefined) return [];

  const own = replicaNetworkOf(unit) ?? (/^Network=bridge$/m.test(unit.text) ? "podman" : undefined);
  if (own !== undefined) return [own];

  return [...catalog.requirements(unit.name)]
    .sort()
    .flatMap((name) => objectOf("Network", catalog.get(name)?.text)?.name ?? []);
}

/** The declarations that must be in force before a unit starts. */
export const declarationsOf = (view: View, unit: Unit): string[] => [
  ...networksOf(view, unit).map((network) => `network ${network}`),
  ...routedDeclarations(view, unit),
];

/** A machine with several addresses may connect from its public one. */
export const machineAddresses = ({ state }: View): string[] =>
  [...state.machines.values()].flatMap(({ address, publicAddress }) => [address, publicAddress ?? []].flat());

function linkDeclarations(view: View, units: readonly Unit[]): string[] {
  const present = new Set(units.flatMap((unit) => [unit.name, replicaNetworkOf(unit)]));

  return linksOf(view).flatMap(({ network, address, port, unit, privatePort }) => {
    const machine = view.state.machines.get(view.homeOf(unit) ?? "");
    return machine && (present.has(unit) || present.has(network))
      ? ["link", network, address, port, unit, machine.address, privatePort].join(" ")
      : [];
  });
}

/** The settings for a machine that has these units. A proxy can get a route to a unit whose own files do not change. */
export function firewallSettings(view: View, units: readonly Unit[]): FirewallSettings {
  const { privatePorts } = overviewOf(view);

  return {
    ...publishedPortsOf(units),
    privatePorts: units.flatMap((unit) => privatePortOf(unit) ?? []),
    machines: machineAddresses(view),
    declarations: [
      ...units.flatMap((unit) => routedDeclarations(view, unit)),
      ...(privatePorts.length > 0 ? [`private ${privatePorts.join(" ")}`] : []),
      ...linkDeclarations(view, units),
    ],
  };
}
