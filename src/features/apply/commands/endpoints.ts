import type { Client } from "../../../api/client/client.ts";
import { isLaunched } from "../../../api/contract/health.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import type { NamedPort } from "../../../core/unit/values.ts";
import { projectsAmong } from "../../containers/options/compose.ts";
import { urlOf } from "../../proxy/options.ts";

/** One line for each service of a Compose project that has routes or published ports. */
export async function describeEndpoints(client: Client, all: readonly Unit[]): Promise<string[]> {
  const published = all.filter(({ compose, flotilla }) => compose && flotilla.ports.length > 0);
  if (published.length === 0) return [];
  const views = (await client.units({ names: published.map(({ name }) => name) })).units.filter(isLaunched);
  const endpointsOf = (unit: Unit): string[] => {
    const machine = views.find(({ name }) => name === unit.name)?.machine;
    if (!machine) return [];
    // Replicas run outside the group, which has the virtual addresses.
    const virtual = all
      .filter(({ name }) => unit.requires.includes(name))
      .flatMap(({ flotilla }) => flotilla.addresses);
    const hosts = virtual.length > 0 ? virtual.map(({ ip }) => ip) : [machine.address];
    const { routes, ports } = unit.flotilla;
    return [
      ...routes.map(urlOf),
      ...ports.flatMap((port) =>
        hosts.map((host) => formatEndpoint(boundAddressOf(unit, port) ?? host, port)),
      ),
    ];
  };
  return projectsAmong(published).flatMap(({ name, services, units }) =>
    services.flatMap((service) => {
      const endpoints = new Set(
        units.filter(({ compose }) => compose?.service === service).flatMap(endpointsOf),
      );
      return endpoints.size === 0
        ? []
        : `Project ${name} publishes ${service} at ${[...endpoints].join(", ")}`;
    }),
  );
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
