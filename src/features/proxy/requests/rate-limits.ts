// Warnings for proxies that would order more certificates than Let's Encrypt issues. Each machine orders its own.

import type { UnitWarning } from "../../../core/leader/requests/hooks.ts";
import { unmatchedMetadata } from "../../../core/schedule/fleet-rules.ts";
import type { View } from "../../../core/schedule/view.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import { parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { serves, sitesOf } from "../decisions/sites.ts";
import { ordersOnEachMachine } from "../options.ts";

/** The certificates that Let's Encrypt issues in a week. Renewals do not count towards the limit of a domain. */
const weeklyLimits = { perHost: 5, perDomain: 50 };

/** Approximates the registered domain without the Public Suffix List: example.org, or example.co.uk. */
const domainOf = (host: string): string =>
  /[^.]+\.((com?|org|net|ac|gov)\.\w\w|[^.]+)$/.exec(host)?.[0] ?? host;

const usesLetsEncrypt = (unit: Unit): boolean =>
  ordersOnEachMachine(unit) && !/=acme_ca (?!https:\/\/acme-v02\.api\.letsencrypt)/.test(unit.text);

const secureHostsOf = (proxy: Unit, units: readonly Unit[]): string[] =>
  units.flatMap((unit) =>
    sitesOf(unit)
      .filter((site) => site.isSecure && serves(proxy, unit, site))
      .map(({ host }) => host),
  );

function exceededLimit(machines: number, hosts: readonly string[]): string | undefined {
  if (hosts.length > 0 && machines > weeklyLimits.perHost) {
    return `${weeklyLimits.perHost} a week for one host`;
  }

  const domains = [...new Set(hosts)].map(domainOf);
  const counts = new Map<string, number>();
  const countOf = (domain: string): number => counts.get(domain) ?? 0;
  for (const domain of domains) counts.set(domain, countOf(domain) + 1);

  const full = domains.find((domain) => countOf(domain) * machines > weeklyLimits.perDomain);
  return full && `${weeklyLimits.perDomain} a week for the ${countOf(full)} hosts of ${full}`;
}

function describeExcess({ state }: View, proxy: Unit, newHosts: readonly string[]): string | undefined {
  const { length } = [...state.machines.values()].filter(
    ({ isWitness, metadata }) => !isWitness && !unmatchedMetadata(proxy.fleet.metadata, metadata),
  );

  const limit = length > 1 ? exceededLimit(length, newHosts) : undefined;
  return (
    limit &&
    `${proxy.name} orders certificates on each of ${length} machines, but Let's Encrypt issues only ${limit}; set its parameter metadata to select fewer machines, or address to run one proxy`
  );
}

/** One warning for each proxy, by the name of the first of `changed` that gives it a new host, or by its own. */
function findExcesses(view: View, before: readonly Unit[], changed: readonly Unit[]): Map<string, string> {
  const names = new Set(changed.map(({ name }) => name));
  const after = [...before.filter(({ name }) => !names.has(name)), ...changed];
  const warnings = new Map<string, string>();

  for (const proxy of after.filter(usesLetsEncrypt)) {
    const former = before.find(({ name }) => name === proxy.name);
    const known = new Set(former && usesLetsEncrypt(former) ? secureHostsOf(former, before) : []);

    const newHostsOf = (units: readonly Unit[]): string[] =>
      secureHostsOf(proxy, units).filter((host) => !known.has(host));

    const message = describeExcess(view, proxy, newHostsOf(after));
    const cause = changed.find((unit) => newHostsOf([unit]).length > 0) ?? proxy;
    if (message) {
      warnings.set(cause.name, message);
    }
  }

  return warnings;
}

const isRouting = ({ flotilla }: Unit): boolean => flotilla.routes.length > 0 || flotilla.proxy !== undefined;

/** The warnings for units that are about to be submitted, by name. */
export function warnOfRateLimits(view: View, units: readonly Unit[]): Map<string, string> {
  const changed = units.filter(isRouting);
  return changed.length === 0 ? new Map() : findExcesses(view, storedUnits(view).filter(isRouting), changed);
}

/** For a rollout, whose definition is in the catalog already. The state still has the former one. */
export function warningsOfPlannedHosts(view: View, unit: Unit): UnitWarning[] {
  if (!isRouting(unit)) {
    return [];
  }

  const before = storedUnits(view).filter((other) => isRouting(other) && other.name !== unit.name);
  const former = view.state.units.get(unit.name);
  if (former) {
    before.push(parseUnit(unit.name, former.text, unit.name, former.files));
  }

  return [...findExcesses(view, before, [unit]).values()].map((message) => ({ line: 1, message }));
}
