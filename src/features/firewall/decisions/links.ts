// The replicas of a Compose service run on any machine, and no network spans machines. They still reach the project's other
// services by name: the name leads to an address that exists nowhere, and the replica's machine forwards each port of it to a
// private port of the service's machine. Such a path is a link. Links follow from the stored units, and are not stored themselves.

import { createHash } from "node:crypto";
import type { View } from "../../../core/schedule/view.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { valuesOf } from "../../containers/decisions/compose/deployed-storage.ts";
import { databasePorts, FIRST_PRIVATE_PORT } from "../../containers/decisions/published-ports.ts";

/** The path from the replicas of one service to a port of another service. */
export interface Link {
  /** The network of the replicas. */
  readonly network: string;
  /** The replicas resolve these names to `address`. */
  readonly hosts: readonly string[];
  readonly address: string;
  readonly unit: string;
  readonly port: number;
  readonly privatePort: number;
}

/** The network that the replicas of a service have on each machine. Podman's default network would join those of all projects. */
export const replicaNetworkOf = ({ name, compose, text }: Unit): string | undefined =>
  compose?.service && name.includes("@") && !/^(Network=|PodmanArgs="?--network=)/m.test(text)
    ? `${compose.project}_${compose.service}.replicas`
    : undefined;

/** The names of a container on those networks of its project that the replica has too. Names with dots may be public ones. */
function hostsOf(peer: Unit, replica: Unit): string[] {
  const keys = valuesOf(replica.text, "X-ComposeJoins");
  const shared = (keys.length > 0 ? keys : ["default"]).map(
    (key) => `${peer.compose?.project}-${key}.network`,
  );

  const aliases = valuesOf(peer.text, "Network")
    .filter((value) => shared.includes(value.split(":")[0] ?? ""))
    .flatMap((value) => value.match(/(?<=[:,]alias=)[\w-]+(?![\w.-])/g) ?? []);
  return [...new Set(aliases)];
}

function portsOf(peer: Unit, replica: Unit): number[] {
  const published = valuesOf(peer.text, "PublishPort").flatMap(
    (value) => /(?:^|:)(\d+)$/.exec(value)?.[1] ?? [],
  );
  const exposed = valuesOf(replica.text, "X-ComposeExposed").flatMap((value) => {
    const [service, port = ""] = value.split(":");
    return service === peer.compose?.service ? port : [];
  });

  return [...new Set([...databasePorts, ...[...published, ...exposed].map(Number)])];
}

/** Gives each key a number below `count` that follows from the key, unless that is taken. Undefined: all are taken. */
function createAllocator(count: number, taken: Set<number>): (key: string) => number | undefined {
  const given = new Map<string, number>();
  return (key) => {
    if (!given.has(key) && taken.size < count) {
      let number = createHash("sha256").update(key).digest().readUInt32BE() % count;
      while (taken.has(number)) number = (number + 1) % count;
      taken.add(number);
      given.set(key, number);
    }

    return given.get(key);
  };
}

/** The addresses are link-local, so no router forwards them. They begin at 169.254.64.0, and end below those of clouds' services. */
const ADDRESSES = 64 * 256;

const addressAt = (index: number): string => `169.254.${64 + (index >> 8)}.${index & 255}`;

function computeLinks(view: View): Link[] {
  const units = storedUnits(view).sort((a, b) => (a.name < b.name ? -1 : 1));
  const declared = units.flatMap(({ flotilla }) =>
    flotilla.ports.map(({ port }) => port - FIRST_PRIVATE_PORT),
  );
  const portFor = createAllocator(65_536 - FIRST_PRIVATE_PORT, new Set(declared.filter((one) => one >= 0)));
  const links = new Map<string, Link>();

  const members = new Map<string | undefined, Unit[]>();
  for (const unit of units.filter(({ name, compose }) => compose?.service && !name.includes("@"))) {
    members.set(unit.compose?.project, [...(members.get(unit.compose?.project) ?? []), unit]);
  }

  // The instances of a service differ during a rollout. Each definition counts once.
  for (const replica of new Map(units.map((unit) => [unit.text, unit])).values()) {
    const network = replicaNetworkOf(replica);
    if (network === undefined) continue;

    const addressFor = createAllocator(ADDRESSES, new Set());
    for (const peer of members.get(replica.compose?.project) ?? []) {
      const [hosts, address = 0] = [hostsOf(peer, replica), addressFor(peer.name)];
      for (const port of hosts.length > 0 ? portsOf(peer, replica) : []) {
        const offset = portFor(`${peer.name}:${port}`);
        if (offset === undefined) continue;

        const link = { network, hosts, address: addressAt(address), unit: peer.name, port };
        links.set(`${network} ${peer.name}:${port}`, { ...link, privatePort: FIRST_PRIVATE_PORT + offset });
      }
    }
  }

  return [...links.values()];
}

const cache = new WeakMap<object, readonly Link[]>();

/** All links of the cluster. */
export function linksOf(view: View): readonly Link[] {
  const version = view.catalog.version();
  const links = cache.get(version) ?? computeLinks(view);
  cache.set(version, links);
  return links;
}
