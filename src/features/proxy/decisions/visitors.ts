import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { machinesOf, sitesServedBy, updaterOf } from "./sites.ts";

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
