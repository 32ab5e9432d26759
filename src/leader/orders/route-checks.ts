import { domainToASCII } from "node:url";
import { isUnderWay } from "../../cluster/rollouts.ts";
import { FlotillaError } from "../../error.ts";
import type { View } from "../../schedule/view.ts";
import { type Certificate, certificateOf, invalidCertificate } from "../../unit/certificate.ts";
import { hasDefaultPort, type Site, serviceOf, urlOf } from "../../unit/route.ts";
import type { Unit } from "../../unit/unit.ts";
import { isUpstreamOf } from "../decisions/upstreams.ts";

/** A new certificate may come from a machine whose clock is ahead. */
const CLOCK_SKEW_MS = 300_000;

/**
 * Refuses routes that another service has, and certificates that clients would reject.
 * @throws FlotillaError `route-taken`, `certificate-invalid`, `flotilla-option-invalid`
 */
export function checkRoutes(view: View, units: readonly Unit[], nowMs: number): void {
  const given = new Set(units.filter(({ flotilla }) => flotilla.routes.length > 0 || flotilla.proxy));
  if (given.size === 0) return;
  const replaced = new Set(units.map(({ name }) => name));
  const stored = storedUnits(view).filter(({ name, isTemplate }) => !replaced.has(name) && !isTemplate);
  // The given units come last, so that a refusal names one of them.
  const all = [...stored, ...given];
  for (const unit of given) refuseBadPunycode(unit);
  refuseDuplicates(all, given);
  for (const unit of given) refuseMixedSchemes(unit, all);
  for (const proxy of all.filter(({ flotilla }) => flotilla.proxy)) {
    const isGiven = given.has(proxy);
    const services = proxy.flotilla.proxy?.isShared ? all.filter((unit) => isGiven || given.has(unit)) : [];
    if (isGiven) refuseHostsOfOthers(proxy, services, proxy.name);
    else for (const service of services) refuseHostsOfOthers(proxy, [service], service.name);
    const certificate = certificateOf(proxy);
    if (!certificate) continue;
    if (isGiven && !isInUse(view, proxy.name, certificate)) refuseOutdated(proxy.name, certificate, nowMs);
    if (isGiven) refuseUncovered(proxy.name, certificate, proxy.flotilla.proxy?.routes ?? [], proxy.name);
    for (const { name, flotilla } of services)
      refuseUncovered(proxy.name, certificate, flotilla.routes, name);
  }
}

const storedUnits = ({ state, catalog }: View): Unit[] =>
  [...state.units.keys()].flatMap((name) => catalog.get(name) ?? []);

/** Caddy would reject the configuration of all sites. The parser cannot check this, since the result depends on Node's version. */
function refuseBadPunycode({ name, flotilla }: Unit): void {
  const bad = flotilla.routes.find(({ host }) => host.includes("xn--") && domainToASCII(host) === "");
  if (bad)
    throw new FlotillaError(
      "flotilla-option-invalid",
      `the host name ${bad.host} in Route= is not valid Punycode`,
      {
        at: name,
        hint: "copy the name from its DNS record",
      },
    );
}

function refuseDuplicates(all: readonly Unit[], given: ReadonlySet<Unit>): void {
  const owners = new Map<string, string>();
  for (const unit of all)
    for (const { host, prefix } of unit.flotilla.routes) {
      const owner = owners.get(host + prefix) ?? serviceOf(unit.name);
      owners.set(host + prefix, owner);
      if (owner !== serviceOf(unit.name) && given.has(unit))
        throw new FlotillaError("route-taken", `${host}${prefix} is already routed to ${owner}`, {
          at: unit.name,
          hint: `choose another host or path prefix, or first remove the route from ${owner}`,
        });
    }
}

/** The paths of the one service would reach the other one when a client uses the other scheme. */
function refuseMixedSchemes({ name, flotilla }: Unit, all: readonly Unit[]): void {
  for (const { host, isSecure } of flotilla.routes) {
    const rival = all.find(
      (other) =>
        serviceOf(other.name) !== serviceOf(name) &&
        other.flotilla.routes.some((route) => route.host === host && route.isSecure !== isSecure),
    );
    if (rival)
      throw new FlotillaError(
        "route-taken",
        `${serviceOf(rival.name)} serves ${host} ${isSecure ? "without" : "with"} TLS`,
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
    if (rival)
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

/** An expiry must block neither other changes of the proxy nor the automatic rollback of its rollout. */
function isInUse({ state }: View, proxy: string, { pem }: Certificate): boolean {
  const rollouts = [...state.rollouts.values()].filter(isUnderWay);
  const known = [state.units.get(proxy), ...rollouts.flatMap(({ contents }) => contents)];
  return known.some((contents) => contents?.files?.some(({ text }) => text === pem));
}

function refuseOutdated(proxy: string, { file, validFromMs, validToMs }: Certificate, nowMs: number): void {
  if (validToMs <= nowMs)
    throw invalidCertificate(
      proxy,
      file,
      `expired at ${new Date(validToMs).toISOString()}`,
      "renew the certificate",
    );
  if (validFromMs > nowMs + CLOCK_SKEW_MS)
    throw invalidCertificate(
      proxy,
      file,
      `is not valid before ${new Date(validFromMs).toISOString()}`,
      "submit it after that time, or correct the leader's clock",
    );
}

function refuseUncovered(
  proxy: string,
  certificate: Certificate,
  sites: readonly Site[],
  unit: string,
): void {
  const site = sites.find(({ isSecure, host }) => isSecure && host !== "" && !certificate.covers(host));
  if (site)
    throw invalidCertificate(
      proxy,
      certificate.file,
      `is not valid for ${site.host}, a host of ${serviceOf(unit)}`,
      "give the proxy a certificate that includes this host name, or first remove the route",
    );
}

export function warningsOfRoutes(view: View, { flotilla }: Unit): { line: number; message: string }[] {
  if (flotilla.routes.length === 0 || storedUnits(view).some((unit) => unit.flotilla.proxy?.isShared))
    return [];
  const message =
    "no proxy serves Route= yet; render the template caddy.service with this version of flotillactl, and apply it";
  return [{ line: 1, message }];
}
