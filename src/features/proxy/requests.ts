// All services with Route= share the configuration of one proxy, so one bad route could take down every site. This file
// checks routes and proxies at submission. It refuses a route that another service has, a certificate that clients
// would reject, and a configuration that would be too large to load.

import { domainToUnicode } from "node:url";
import type { Preparation, RequestHooks, Submission, UnitWarning } from "../../core/leader/requests/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import { storedUnits } from "../../core/schedule/wanted.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { isUnderWay } from "../rollouts/state/rollouts.ts";
import { caddyVariables, type ServedRoute } from "./decisions/caddy.ts";
import { type Certificate, certificateOf, invalidCertificate } from "./decisions/certificate.ts";
import { peersOf } from "./decisions.ts";
import {
  claimOf,
  hasDefaultPort,
  isUpstreamOf,
  portFor,
  type Route,
  type Site,
  serviceOf,
  urlOf,
  withoutOutdatedTemplates,
} from "./options.ts";
import { warnOfExposure } from "./requests/exposure.ts";
import { warningsOfPlannedHosts, warnOfRateLimits } from "./requests/rate-limits.ts";

declare module "../../core/leader/requests/given-unit.ts" {
  interface GivenUnit {
    /** Services or templates that the client is about to destroy, and whose routes it may therefore declare. */
    readonly routesOf?: readonly string[] | undefined;
  }
}

/** A new certificate may come from a machine whose clock is ahead. */
const CLOCK_SKEW_MS = 300_000;

/**
 * Refuses routes that another service has, and certificates that clients would reject. `predecessors` are services that the client is
 * about to destroy, so their routes are free.
 * @throws FlotillaError `route-taken`, `certificate-invalid`, `flotilla-option-invalid`, `too-many-routes`
 */
function checkRoutes(
  view: View,
  units: readonly Unit[],
  predecessors: ReadonlySet<string>,
  nowMs: number,
): void {
  const given = new Set(units.filter(({ flotilla }) => flotilla.routes.length > 0 || flotilla.proxy));
  if (given.size === 0) return;

  const replaced = new Set(units.map(({ name }) => name));
  const before = routingUnits(view);
  const kept = before.filter(({ name }) => !replaced.has(name) && !predecessors.has(serviceOf(name)));
  const all = [...kept, ...given];

  for (const unit of given) refuseBadPunycode(unit);
  const owners = servicesByKey(all);
  for (const [name, route] of newRoutes(view, before, given)) refuseConflicts(name, route, owners);
  refuseOversizedProxy(view, before, all);

  for (const proxy of all.filter(({ flotilla }) => flotilla.proxy)) {
    const isGiven = given.has(proxy);
    const services = proxy.flotilla.proxy?.isShared ? all.filter((unit) => isGiven || given.has(unit)) : [];
    if (isGiven) refuseHostsOfOthers(proxy, services, proxy.name);
    else for (const service of services) refuseHostsOfOthers(proxy, [service], service.name);

    const certificate = certificateOf(proxy);
    if (!certificate) continue;

    if (isGiven && !isInUse(view, proxy.name, certificate)) refuseOutdated(proxy.name, certificate, nowMs);
    if (isGiven) refuseUncovered(proxy.name, certificate, proxy.flotilla.proxy?.routes ?? [], proxy.name);

    for (const { name, flotilla } of services) {
      refuseUncovered(proxy.name, certificate, flotilla.routes, name);
    }
  }
}

/** The stored proxies, and the units whose routes they serve. */
function routingUnits(view: View): Unit[] {
  const stored = storedUnits(view);
  const names = stored.filter(({ flotilla }) => flotilla.routes.length > 0).map(({ name }) => name);
  const routed = new Set(withoutOutdatedTemplates(names));

  return stored.filter(
    ({ name, flotilla, isTemplate }) => routed.has(name) || (flotilla.proxy && !isTemplate),
  );
}

/**
 * The routes that services gain, each with one of their units. The other routes were accepted earlier, possibly beside a
 * predecessor that still exists. That includes the steps of a rollout, which is checked when it begins.
 */
function newRoutes({ state }: View, before: readonly Unit[], given: Iterable<Unit>): [string, Route][] {
  const keyOf = (name: string, route: Route): string => `${serviceOf(name)} ${urlOf(route)}`;

  const routesOf = ({ name, flotilla }: Unit) =>
    flotilla.routes.map((route): [string, Route] => [name, route]);

  const rolling = new Set([...state.rollouts.values()].filter(isUnderWay).flatMap(({ units }) => units));
  const gained = new Map(
    [...given]
      .filter(({ name }) => !rolling.has(name))
      .flatMap(routesOf)
      .map((entry) => [keyOf(...entry), entry]),
  );

  for (const entry of before.flatMap(routesOf)) gained.delete(keyOf(...entry));

  // Of two conflicting routes in one request, the later one is refused.
  return [...gained.values()].reverse();
}

/** For an invalid label, some versions of Node return an empty name, and others leave the label encoded. */
function isDecodable(host: string): boolean {
  const decoded = domainToUnicode(host);
  return decoded !== "" && !decoded.split(".").some((label) => label.startsWith("xn--"));
}

/** Caddy would reject the configuration of all sites. The parser cannot check this, since the result depends on Node's version. */
function refuseBadPunycode({ name, flotilla }: Unit): void {
  const bad = flotilla.routes.find(({ host }) => host.includes("xn--") && !isDecodable(host));
  if (bad) {
    throw new FlotillaError(
      "flotilla-option-invalid",
      `the host name ${bad.host} in Route= is not valid Punycode`,
      {
        at: name,
        hint: "copy the name from its DNS record",
      },
    );
  }
}

const schemeKeyOf = (host: string, isSecure: boolean): string => `${isSecure ? "https" : "http"} ${host}`;

type ServicesByKey = ReadonlyMap<string, ReadonlySet<string>>;

/** The services with routes, by `claimOf` and by `schemeKeyOf`. */
function servicesByKey(units: readonly Unit[]): ServicesByKey {
  const services = new Map<string, Set<string>>();
  for (const { name, flotilla } of units) {
    const service = serviceOf(name);
    for (const key of flotilla.routes.flatMap((route) => [
      claimOf(route),
      schemeKeyOf(route.host, route.isSecure),
    ])) {
      services.set(key, (services.get(key) ?? new Set()).add(service));
    }
  }

  return services;
}

function refuseConflicts(name: string, route: Route, services: ServicesByKey): void {
  const serviceWith = (key: string): string | undefined => {
    const [first, second] = services.get(key) ?? [];
    return first === serviceOf(name) ? second : first;
  };

  const owner = serviceWith(claimOf(route));
  if (owner) {
    throw new FlotillaError("route-taken", `${claimOf(route)} is already routed to ${owner}`, {
      at: name,
      hint: `choose another host or path prefix, or remove the route from ${owner}; to rename a service, use apply --prune`,
    });
  }

  // The paths of the one service would reach the other one when a client uses the other scheme.
  const neighbor = serviceWith(schemeKeyOf(route.host, !route.isSecure));
  if (neighbor) {
    throw new FlotillaError(
      "route-taken",
      `${neighbor} serves ${route.host} ${route.isSecure ? "without" : "with"} TLS`,
      { at: name, hint: "begin all routes of this host with http://, or none" },
    );
  }
}

/** A service may repeat the proxy's route to itself, so that the route can move into its unit file without a gap. */
function refuseHostsOfOthers(proxy: Unit, services: readonly Unit[], at: string): void {
  for (const own of proxy.flotilla.proxy?.routes.filter(hasDefaultPort) ?? []) {
    const rival = services.find(
      ({ name, flotilla }) =>
        !isUpstreamOf(own, name) && flotilla.routes.some(({ host }) => host === own.host),
    );
    if (rival) {
      throw new FlotillaError(
        "route-taken",
        `${serviceOf(rival.name)} declares ${own.host}, which ${proxy.name} routes to ${own.unit}`,
        {
          at,
          hint: `to share the host, add Route=${urlOf(own)} to ${own.unit}, and then remove it from the proxy's routes`,
        },
      );
    }
  }
}

/** An expiry must block neither other changes of the proxy nor the automatic rollback of its rollout. */
function isInUse({ state }: View, proxy: string, { pem }: Certificate): boolean {
  const rollouts = [...state.rollouts.values()].filter(isUnderWay);
  const known = [state.units.get(proxy), ...rollouts.flatMap(({ contents }) => contents)];
  return known.some((definition) => definition?.files?.some(({ text }) => text === pem));
}

function refuseOutdated(proxy: string, { file, validFromMs, validToMs }: Certificate, nowMs: number): void {
  if (validToMs <= nowMs) {
    throw invalidCertificate(
      proxy,
      file,
      `expired at ${new Date(validToMs).toISOString()}`,
      "renew the certificate",
    );
  }

  if (validFromMs > nowMs + CLOCK_SKEW_MS) {
    throw invalidCertificate(
      proxy,
      file,
      `is not valid before ${new Date(validFromMs).toISOString()}`,
      "submit it after that time, or correct the leader's clock",
    );
  }
}

function refuseUncovered(
  proxy: string,
  certificate: Certificate,
  sites: readonly Site[],
  unit: string,
): void {
  const site = sites.find(({ isSecure, host }) => isSecure && host !== "" && !certificate.covers(host));
  if (site) {
    throw invalidCertificate(
      proxy,
      certificate.file,
      `is not valid for ${site.host}, a host of ${serviceOf(unit)}`,
      "give the proxy a certificate that includes this host name, or first remove the route",
    );
  }
}

/** The sites reach Caddy in environment variables, and Linux starts no program that has one longer than 128 KiB. */
const VARIABLE_BYTES_MAX = 127 * 1024;

/**
 * Refuses routes and instances with which a proxy could neither reload nor start. `before` and `after` are the proxies and the
 * units with routes. A change that adds nothing is accepted, so that it is always possible to get below the limit.
 * @throws FlotillaError `too-many-routes`
 */
function refuseOversizedProxy(view: View, before: readonly Unit[], after: readonly Unit[]): void {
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
function bytesOfSites(view: View, units: readonly Unit[]): number {
  const { state } = view;
  const hostLength = Math.max(0, ...[...state.machines.values()].map(({ address }) => address.length));
  const address = "x".repeat(hostLength + "[]:65535".length);
  const routes = new Map<string, ServedRoute & { addresses: string[] }>();

  for (const { flotilla, fleet, isTemplate } of units) {
    for (const route of flotilla.routes) {
      const count = isTemplate ? 0 : fleet.isGlobal ? state.machines.size : 1;
      const addresses = routes.get(urlOf(route))?.addresses ?? [];
      addresses.push(...Array<string>(count).fill(address));
      routes.set(urlOf(route), { ...route, addresses });
    }
  }

  const variables = units.flatMap((unit) =>
    unit.flotilla.proxy?.isShared
      ? [
          ...caddyVariables(
            unit.flotilla.proxy,
            new Map(),
            [...routes.values()],
            peersOf(view, unit),
          ).values(),
        ]
      : [],
  );

  return Math.max(0, ...variables.map(({ length }) => length));
}

function warningsOfUpstreams({ state, catalog }: View, { flotilla }: Unit): UnitWarning[] {
  return flotilla.upstreams.flatMap((upstream) => {
    if (flotilla.upstreamTtlMs !== undefined && !catalog.get(upstream.unit)) {
      return {
        line: 1,
        message: `no address is published until ${upstream.unit} exists; check the parameter proxy`,
      };
    }

    const lacksPort = (name: string): boolean =>
      isUpstreamOf(upstream, name) &&
      !parseUnitName(name).isTemplate &&
      !portFor(upstream, catalog.get(name)?.flotilla.ports ?? []);

    const unit = [...state.units.keys()].find(lacksPort);
    const message = `${unit} gets no requests, because it lacks Port=${upstream.portName ?? "NAME"}:PORT in [X-Flotilla]`;
    return unit === undefined ? [] : { line: 1, message, isFault: true };
  });
}

function warningsOfRoutes(view: View, { flotilla }: Unit): UnitWarning[] {
  if (flotilla.routes.length === 0 || storedUnits(view).some((unit) => unit.flotilla.proxy?.isShared)) {
    return [];
  }

  const message = "no proxy serves Route= yet; docs/guides/ingress.md shows how to start one";
  return [{ line: 1, message }];
}

async function prepare(submission: Submission): Promise<Preparation> {
  const preparation = await warnOfExposure(submission);
  const warnings = new Map(preparation.warnings);

  for (const [name, message] of warnOfRateLimits(submission.leader.view, submission.units)) {
    warnings.set(name, [message, warnings.get(name) ?? []].flat().join("; also, "));
  }

  return { ...preparation, warnings };
}

export const hooks: RequestHooks = {
  prepare,
  listsOf: ({ flotilla: { routes, proxy, upstreams } }) => ({
    routes: [...routes, ...(proxy?.routes ?? [])],
    upstreams,
  }),
  checkSubmission: {
    expanded: ({ leader, given, units }) => {
      const predecessors = new Set(given.flatMap(({ routesOf = [] }) => routesOf));
      checkRoutes(leader.view, units, predecessors, leader.clock.wall());
    },
  },
  warnings: (view, unit, isPlanned) => [
    ...warningsOfUpstreams(view, unit),
    ...(isPlanned ? warningsOfPlannedHosts(view, unit) : []),
    ...warningsOfRoutes(view, unit),
  ],
};
