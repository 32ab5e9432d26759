import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { caddyVariables, type ServedRoute } from "../decisions/caddy-sites.ts";
import { urlOf } from "../options/route.ts";

/** The sites reach Caddy in environment variables, and Linux starts no program that has one longer than 128 KiB. */
const VARIABLE_BYTES_MAX = 127 * 1024;

/**
 * Refuses routes and instances with which a proxy could neither reload nor start. `before` and `after` are the proxies and the
 * units with routes. A change that adds nothing is accepted, so that it is always possible to get below the limit.
 * @throws FlotillaError `too-many-routes`
 */
export function refuseOversizedProxy(view: View, before: readonly Unit[], after: readonly Unit[]): void {
  const bytes = bytesOfSites(view, after);
  if (bytes <= VARIABLE_BYTES_MAX || bytes <= bytesOfSites(view, before)) return;
  throw new FlotillaError(
    "too-many-routes",
    `the routes would need ${Math.ceil(bytes / 1024)} KiB of the proxy's configuration, and the limit is ${VARIABLE_BYTES_MAX / 1024} KiB`,
    {
      hint: "declare fewer hosts or run fewer instances, or list some hosts in the routes of a second proxy",
    },
  );
}

/** The size of the longest variable if every instance runs, on the machine with the longest address. */
function bytesOfSites({ state }: View, units: readonly Unit[]): number {
  const hostLength = Math.max(0, ...[...state.machines.values()].map(({ address }) => address.length));
  const address = "x".repeat(hostLength + "[]:65535".length);
  const routes = new Map<string, ServedRoute>();
  for (const { flotilla, fleet, isTemplate } of units)
    for (const route of flotilla.routes) {
      const copies = isTemplate ? 0 : fleet.isGlobal ? state.machines.size : 1;
      const known = routes.get(urlOf(route))?.addresses ?? [];
      routes.set(urlOf(route), { ...route, addresses: [...known, ...Array<string>(copies).fill(address)] });
    }
  const variables = units.flatMap(({ flotilla: { proxy } }) =>
    proxy?.isShared ? [...caddyVariables(proxy, new Map(), [...routes.values()]).values()] : [],
  );
  return Math.max(0, ...variables.map(({ length }) => length));
}
