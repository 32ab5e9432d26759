// What visitors get from the proxies.

import { isIP } from "node:net";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isUpstreamOf, type Site } from "../options.ts";

/** The validity of the certificate that a proxy has presented for a name, or why it has presented none. */
export type Handshake =
  | { readonly validFromMs: number; readonly validToMs: number }
  | { readonly error: string; readonly isConnected: boolean };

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

/** Where the leader reaches a proxy. Undefined if it is bound to an address that only its own machine can use. */
export function listeningAddress({ text }: Unit, machine: MachineRecord): string | undefined {
  const bound = /^StandardInputText=\s*bind\s+(?!unix\/)(\S+)/m.exec(text)?.[1]?.replace(/[[\]]/g, "");
  if (bound === undefined || bound === "0.0.0.0" || bound === "::") return machine.address;
  return isIP(bound) === 0 || /^(127\.|::1$)/.test(bound) ? undefined : bound;
}

const REASON_LENGTH_MAX = 400;

/** The last error about a host's certificate in Caddy's log. That of its second public CA usually hides the cause. */
export function issuanceError(log: string, host: string): string | undefined {
  const lines = log
    .split("\n")
    .filter((line) => line.includes(`"identifier":"${host}"`) || line.includes(`[${host}]`));

  // "No solvers" only says that a challenge has failed before.
  const line = lines.findLast((one) => !/zerossl|no solvers available/.test(one)) ?? lines.at(-1);
  return /"(?:error|detail)":"((?:[^"\\]|\\.)*)"/
    .exec(line ?? "")?.[1]
    ?.replace(/^(\[\S+\] |Obtain: |Renew: )+|\\(?=")|\p{Cc}/gu, "")
    .replace(/(?<=acme-challenge\/)[\w-]+/g, "...")
    .slice(0, REASON_LENGTH_MAX);
}

/** For each proxy on the machine, what its loss does to visitors. `units` are the launched proxies and the units with Upstream=. */
export function describeVisitors(view: View, units: readonly Unit[], machine: string): string[] {
  return units.flatMap((proxy) => {
    const { name, fleet, flotilla } = proxy;
    const machines = flotilla.proxy ? machinesOf(view, proxy) : [];
    if (!machines.some(({ id }) => id === machine)) return [];
    if (flotilla.addresses.length > 0) return `visitors wait until ${name} has failed over with its address`;
    if (fleet.isGlobal && machines.every(({ id, status }) => id === machine || status !== "up")) {
      return `visitors reach no site, because ${name} runs on no other machine`;
    }

    const hosts = [...new Set(sitesServedBy(proxy, units).map(({ host }) => host))].sort();
    const updaters = hosts.map((host) => updaterOf(units, proxy, host));
    return [...new Set(hosts.length > 0 ? updaters : [undefined])].map((updater) => {
      const affected = hosts.filter((_, index) => updaters[index] === updater);
      const subject = affected.length === hosts.length ? name : affected.join(", ");

      const end = updater
        ? `${updater.name} has withdrawn it and its TTL has passed`
        : "you remove it; see docs/guides/ingress.md";
      return `visitors of ${subject} who get this address from DNS hang until ${end}`;
    });
  });
}
