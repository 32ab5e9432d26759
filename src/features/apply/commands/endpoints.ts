// At the end of an apply the user wants to know where the application can be reached. This file prints its routes and
// published ports, and warns of a route that does not work yet.

import type { UnitView } from "../../../api/contract/unit.ts";
import { isLaunched } from "../../../api/contract/unit-status.ts";
import { showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { publishedPortsOf } from "../../containers/decisions/published-ports.ts";
import { projectsAmong } from "../../containers/options/compose.ts";

/** Tells which ports these new or changed units open. */
export function tellPublicPorts(units: readonly Unit[]): void {
  const ports = publishedPortsOf(units).publicPorts.map(({ first, last }) =>
    first === last ? first : `${first}-${last}`,
  );
  if (ports.length === 0) return;

  tell(
    `Note: as with Docker, published ports pass ufw and firewalld (${[...new Set(ports)].join(", ")}); bind private ones to 127.0.0.1`,
  );
}

/** By then the leader has the reason why a first certificate is missing. */
const HANDSHAKES_MS = 45_000;

async function afterHandshakes(
  { client, clock }: Session,
  names: string[],
  timeoutMs: number,
): Promise<readonly UnitView[]> {
  const deadlineMs = clock.now() + Math.min(timeoutMs, HANDSHAKES_MS);
  let answer = await client.units({ names });
  for (;;) {
    const pending = answer.units
      .flatMap(({ siteFaults = [] }) => siteFaults)
      .find(({ state }) => state === "pending");
    if (!pending || clock.now() >= deadlineMs) break;

    showProgress(`waiting for ${pending.origin}: ${pending.reason}`);
    answer = await client.units({ names, after: answer.revision, waitSeconds: 1 });
  }

  showProgress(undefined);
  return answer.units;
}

/** One line for each service of a Compose project that has routes or published ports. A route that does not work also gets a warning. */
export async function describeEndpoints(
  session: Session,
  all: readonly Unit[],
  timeoutMs: number,
): Promise<string[]> {
  const published = all.filter(({ compose, flotilla }) => compose && flotilla.ports.length > 0);
  if (published.length === 0) return [];

  const names = published.map(({ name }) => name);
  const views = (await afterHandshakes(session, names, timeoutMs)).filter(isLaunched);
  const faults = views
    .flatMap(({ siteFaults = [] }) => siteFaults)
    .filter(({ state }) => state !== "expiring");

  for (const line of new Set(faults.map(({ origin, reason }) => `${origin} does not work yet: ${reason}`))) {
    tell(`Warning: ${line}`);
  }

  // Scripts read the address from the line, so it stays there.
  const describe = (url: string): string =>
    faults.some(({ origin }) => `${url}/`.startsWith(`${origin}/`)) ? `${url} (not working yet)` : url;

  return projectsAmong(views.filter(({ machine }) => machine)).flatMap(({ name, services, units }) =>
    services.flatMap((service) => {
      const endpoints = new Set(
        units
          .filter(({ compose }) => compose?.service === service)
          .flatMap(({ endpoints = [] }) => endpoints.map(describe)),
      );

      return endpoints.size === 0
        ? []
        : `Project ${name} publishes ${service} at ${[...endpoints].join(", ")}`;
    }),
  );
}
