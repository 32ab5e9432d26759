import type { Client } from "../../../api/client/client.ts";
import { isLaunched } from "../../../api/contract/health.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { projectsAmong } from "../../containers/options/compose.ts";

/** One line for each service of a Compose project that has routes or published ports. */
export async function describeEndpoints(client: Client, all: readonly Unit[]): Promise<string[]> {
  const published = all.filter(({ compose, flotilla }) => compose && flotilla.ports.length > 0);
  if (published.length === 0) return [];
  const views = (await client.units({ names: published.map(({ name }) => name) })).units.filter(isLaunched);
  return projectsAmong(views.filter(({ machine }) => machine)).flatMap(({ name, services, units }) =>
    services.flatMap((service) => {
      const endpoints = new Set(
        units
          .filter(({ compose }) => compose?.service === service)
          .flatMap(({ endpoints = [] }) => endpoints),
      );
      return endpoints.size === 0
        ? []
        : `Project ${name} publishes ${service} at ${[...endpoints].join(", ")}`;
    }),
  );
}
