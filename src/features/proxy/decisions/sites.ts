// A site is a route with a host name. This file says which proxy serves each site, and on which machines.

import type { MachineRecord } from "../../../core/cluster/state.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isUpstreamOf, type Site } from "../options.ts";

export const launchedUnits = ({ state, catalog }: View, names: Iterable<string>): Unit[] =>
  [...names].flatMap((name) => (state.units.get(name)?.desired === "launched" && catalog.get(name)) || []);

/** The routes with a host name that a service or a proxy declares. */
export const sitesOf = ({ flotilla }: Unit): Site[] =>
  [...flotilla.routes, ...(flotilla.proxy?.routes ?? [])].filter(({ host }) => host !== "");

/** Whether `proxy` serves a site that `owner` declares. */
export const serves = (proxy: Unit, owner: Unit, site: Site): boolean =>
  owner.flotilla.proxy
    ? proxy.name === owner.name
    : proxy.flotilla.proxy?.isShared === true ||
      sitesOf(proxy).some(({ host, port }) => host === site.host && port === site.port);

export const sitesServedBy = (proxy: Unit, units: readonly Unit[]): Site[] =>
  units.flatMap((unit) => sitesOf(unit).filter((site) => serves(proxy, unit, site)));

/** The unit that keeps a host's DNS records equal to the machines on which the proxy works. */
export const updaterOf = (units: readonly Unit[], proxy: Unit, host: string): Unit | undefined =>
  units.find(
    ({ flotilla }) =>
      flotilla.publishedHosts.includes(host) &&
      flotilla.upstreams.some((one) => isUpstreamOf(one, proxy.name)),
  );

export const machinesOf = (view: View, { name, fleet }: Unit): MachineRecord[] =>
  [...view.state.machines.values()].filter((machine) =>
    fleet.isGlobal ? isGlobalLoadedOn(view, name, machine) : view.homeOf(name) === machine.id,
  );
