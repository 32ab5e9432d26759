import type { Client } from "../../../api/client/client.ts";
import { isLaunched } from "../../../api/contract/health.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { firewallSettings } from "../../containers/decisions/published-ports.ts";
import { projectsAmong } from "../../containers/options/compose.ts";

/** Tells which ports these new or changed units open. */
export function tellPublicPorts(units: readonly Unit[]): void {
  const ports = firewallSettings(units, []).publicPorts.map(({ first, last }) =>
    first === last ? first : `${first}-${last}`,
  );
  if (ports.length === 0) return;
  tell(
    `Note: as with Docker, published ports pass ufw and firewalld (${[...new Set(ports)].join(", ")}); bind private ones to 127.0.0.1`,
  );
}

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
