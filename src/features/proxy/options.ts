// The unit options for reverse proxies. A service says with Route= which requests it serves, and a proxy says with
// Upstream= whose addresses it wants. This file parses them into sites and routes. It is strict, because every route
// ends up in one configuration that Caddy must accept.

import type { OptionHooks } from "../../core/unit/hooks.ts";
import { isUnitName, parseUnitName } from "../../core/unit/name.ts";
import {
  type FlotillaOption,
  impliedFile,
  invalidOption,
  namesBefore,
  type OptionContext,
  readEach,
  readOption,
} from "../../core/unit/option.ts";
import { listOf, wordsOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import type { NamedPort } from "../../core/unit/values.ts";
import { upToAnHour } from "../rollouts/options.ts";

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly upstreams: readonly Upstream[];
    readonly upstreamTtlMs: number | undefined;
    /** The host names whose DNS records follow Upstream=, in lower case. */
    readonly publishedHosts: readonly string[];
    /** The host names and paths under which the proxies serve the unit. */
    readonly routes: readonly Route[];
    readonly proxy: ProxyOptions | undefined;
  }
}

/** The requests that a route applies to. */
export interface Site {
  readonly isSecure: boolean;
  /** In lower case. Empty: any host. */
  readonly host: string;
  readonly port: number;
  /** In lower case, without a final slash. Empty: any path. */
  readonly prefix: string;
}

/** A service's Route=. */
export interface Route extends Site {
  readonly portName: string | undefined;
}

/** A route in the configuration of a proxy. */
interface ProxyRoute extends Site {
  /** A service, or a template for all its instances. */
  readonly unit: string;
}

export interface ProxyOptions {
  /** Whether it serves the Route= options of all services. */
  readonly isShared: boolean;
  readonly routes: readonly ProxyRoute[];
  /** The name of the secret with its certificate and key. */
  readonly certificate: string | undefined;
}

export const hasDefaultPort = ({ isSecure, port }: Site): boolean => port === (isSecure ? 443 : 80);

export const originOf = (site: Site): string =>
  `${site.isSecure ? "https" : "http"}://${site.host}${hasDefaultPort(site) ? "" : `:${site.port}`}`;

export const urlOf = (site: Site): string => originOf(site) + site.prefix;

/** The host and prefix, which only one service can claim, regardless of the scheme. */
export const claimOf = ({ host, prefix }: Site): string => host + prefix;

/** The instances of a template share their routes, so the template stands for them. */
export const serviceOf = (unit: string): string => parseUnitName(unit).template ?? unit;

/** The units whose routes are in force. A template counts only while no instance does, because its definition may be outdated. */
export function withoutOutdatedTemplates(routed: readonly string[]): string[] {
  const instantiated = new Set(routed.filter((name) => serviceOf(name) !== name).map(serviceOf));
  return routed.filter((name) => !instantiated.has(name));
}

/** Reads a site address as Caddy does. caddy.service.njk derives its Port= by the same rules. */
function parseSite(text: string): Site | undefined {
  const [whole, scheme, host = "", port, path = ""] =
    /^(?:(https?):\/\/)?([^:/]*)(?::(\d+))?(\/.*)?$/.exec(text.toLowerCase()) ?? [];
  if (!whole) return undefined;

  const isSecure = scheme ? scheme === "https" : port === "443" || (host !== "" && port !== "80");
  return { isSecure, host, port: Number(port ?? (isSecure ? 443 : 80)), prefix: path.replace(/\/$/, "") };
}

// The routes of all services end up in one configuration, so nothing may pass that Caddy would reject or interpret.
const HOST = /^(?=.{1,253}$)(?:[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?(?:\.(?!$)|$))+$/;
const PREFIX = /^(?:\/(?!\.\.?(?:\/|$))[\w.~@+-]+)*$/;

function parseRoute(text: string): Route | undefined {
  const [, url = "", portName] = /^([^=]+)(?:=([a-z\d-]+))?$/.exec(text) ?? [];
  const site = parseSite(url);
  return site && hasDefaultPort(site) && HOST.test(site.host) && PREFIX.test(site.prefix)
    ? { ...site, portName }
    : undefined;
}

function parseProxyRoute(text: string): ProxyRoute | undefined {
  const [, url = "", unit = ""] = /^([^=]+)=(\S+\.service)(?::[a-z\d-]+)?$/.exec(text) ?? [];
  const site = parseSite(url);
  return site && { ...site, unit };
}

function readSites<T extends Site>(
  ctx: OptionContext,
  key: string,
  parse: (text: string) => T | undefined,
  hint: string,
): T[] {
  const sites = new Map<string, T>();

  // A template would expand %i to nothing, which can leave a valid host name that none of its instances has.
  const assignments = listOf(ctx, "X-Flotilla", key).map((one) =>
    ctx.name.isTemplate ? { ...one, value: one.value.replace(/%[iI]/g, "*") } : one,
  );

  for (const { text, line } of wordsOf(ctx, assignments, "keep")) {
    const site = parse(text);

    // A template's option may be valid only for its instances.
    if (ctx.name.isTemplate && (!site || sites.has(urlOf(site)))) continue;
    if (!site) throw invalidOption(ctx, line, `invalid value: ${key}=${text}`, hint);
    if (sites.has(urlOf(site))) {
      throw invalidOption(ctx, line, `${urlOf(site)} is routed twice`, "remove one of the routes");
    }

    sites.set(urlOf(site), site);
  }

  return [...sites.values()];
}

/** @throws FlotillaError `flotilla-option-invalid` */
function readRoutes(ctx: OptionContext, ports: readonly NamedPort[]): Route[] {
  const hint =
    "separate several routes with spaces, as in Route=example.org http://www.example.org/api; wildcards and port numbers are not supported";

  const routes = readSites(ctx, "Route", parseRoute, hint);
  const portless = ctx.name.isTemplate ? undefined : routes.find((route) => !portFor(route, ports));
  if (!portless) return routes;

  throw invalidOption(
    ctx,
    listOf(ctx, "X-Flotilla", "Route")[0]?.line ?? 0,
    `the route ${urlOf(portless)} has no port to send requests to`,
    `add Port=${portless.portName ?? "http"}:PORT with the TCP port on which the service listens`,
  );
}

/** @throws FlotillaError `flotilla-option-invalid` */
function readProxy(ctx: OptionContext): ProxyOptions | undefined {
  const isShared = readOption(ctx, "Proxy", (text) =>
    text === "shared" || text === "private" ? text === "shared" : undefined,
  );

  if (isShared === undefined) {
    const [stray] = ["ProxyRoute", "ProxyCertificate"].flatMap((key) => listOf(ctx, "X-Flotilla", key));
    if (!stray) return undefined;

    const hint = "a service declares its host names with Route=";
    throw invalidOption(ctx, stray.line, `${stray.key}= has no effect without Proxy=`, hint);
  }

  const routes = readSites(ctx, "ProxyRoute", parseProxyRoute, "for example www.example.org=web@.service");
  const certificate = readOption(ctx, "ProxyCertificate", (text) =>
    /^[\w@+-][\w.@+-]*$/.test(text) ? text : undefined,
  );
  return { isShared, routes, certificate };
}

/** A list of addresses that a proxy wants in an environment variable. */
export interface Upstream {
  readonly variable: string;
  /** A service, or a template for all its instances. */
  readonly unit: string;
  readonly portName: string | undefined;
}

/** @throws FlotillaError `flotilla-option-invalid` */
const readUpstreams = (ctx: OptionContext): Upstream[] =>
  readEach(ctx, "Upstream", wordsOf(ctx, listOf(ctx, "X-Flotilla", "Upstream"), "keep"), {
    parse: (text) => {
      const [, variable, unit = "", portName] =
        /^([A-Z_][A-Z\d_]*)=(\S+\.service)(?::([a-z\d-]+))?$/.exec(text) ?? [];
      return variable !== undefined && isUnitName(unit) ? { variable, unit, portName } : undefined;
    },
    nameOf: ({ variable }) => variable,
    example: "Upstream=WEB=web@.service, or Upstream=API=api.service:http",
  });

export const isUpstreamOf = ({ unit }: Pick<Upstream, "unit">, name: string): boolean =>
  name === unit || (name.includes("@") && parseUnitName(name).template === unit);

/** A unit that the cluster gives an environment file with addresses. */
export const isProxy = (unit: Unit | undefined): boolean =>
  unit !== undefined && (unit.flotilla.upstreams.length > 0 || unit.flotilla.proxy !== undefined);

/** The template dns-records.service passes its hosts in a variable. */
function readPublishedHosts(ctx: OptionContext): string[] {
  if (listOf(ctx, "X-Flotilla", "UpstreamTTL").length === 0) return [];

  const words = wordsOf(ctx, listOf(ctx, "Service", "Environment"), "drop");
  const assignment = words.findLast(({ text }) => text.startsWith("HOSTS="))?.text ?? "";
  return assignment.slice("HOSTS=".length).toLowerCase().match(/\S+/g) ?? [];
}

/** Whether a proxy reads the file with the shared CA. An option for this would be refused until all members are upgraded. */
export const usesAuthority = ({ text }: Unit): boolean => text.includes("%t/flotilla-files/%n.authority");

/** Whether a proxy obtains its own certificates through ACME on each machine. It reads the text, which also works for earlier releases. */
export const ordersOnEachMachine = ({ text, fleet, flotilla: { proxy } }: Unit): boolean =>
  fleet.isGlobal &&
  proxy !== undefined &&
  proxy.certificate === undefined &&
  !/^(RequiresMountsFor=|StandardInputText=(local_certs|tls internal))/m.test(text);

export const portFor = (
  { portName }: Pick<Upstream, "portName">,
  ports: readonly NamedPort[],
): number | undefined =>
  ports.find(({ name, protocol }) => protocol === "tcp" && name === (portName ?? name))?.port;

const options: readonly FlotillaOption[] = [
  {
    name: "Upstream",
    value: "VARIABLE=UNIT[:PORT_NAME]...",
    repeat: { per: "variable", keysOf: namesBefore("=") },
    example: "Upstream=WEB=web@.service:http",
    meaning:
      "For a proxy: sets VARIABLE in the environment file %t/flotilla-files/%n.upstreams to the addresses (HOST:PORT, separated " +
      "by spaces) at which UNIT, or the instances of that template, are healthy. PORT_NAME selects among their Port= options; " +
      "the default is the first. The cluster writes the file before the proxy starts, and reloads the proxy after each change. " +
      "If no instance is healthy, the running instances are listed. An instance that is down stays listed only while it is " +
      "being restarted and no other runs.",
    read: (ctx) => ({ upstreams: readUpstreams(ctx) }),
  },
  {
    name: "UpstreamTTL",
    value: "TIME",
    example: "UpstreamTTL=30s (at most 1h)",
    meaning:
      "Set by the template dns-records.service: how long clients may still use an address that has left the list of Upstream=. " +
      "A planned reboot waits this long after the unit has received the list without the machine.",
    read: (ctx) => ({
      upstreamTtlMs: readOption(ctx, "UpstreamTTL", upToAnHour),
      publishedHosts: readPublishedHosts(ctx),
    }),
  },
  {
    name: "Route",
    value: "[http://]HOST[/PREFIX][=PORT_NAME]...",
    repeat: "adds",
    example: "Route=www.example.org, or Route=http://example.org/api=http",
    meaning:
      "Has the proxies of the template caddy.service send the requests for HOST to this service. With PREFIX, only that path " +
      "and those below it are sent, and the longest prefix wins. HOST is served over TLS unless it begins with http://. " +
      "PORT_NAME selects among the Port= options; the default is the first. Only the instances of one template can share a route.",
    read: (ctx, { ports = [] }) => ({ routes: readRoutes(ctx, ports) }),
  },
  {
    name: "Proxy",
    value: "shared|private",
    example: "Proxy=shared",
    meaning:
      "Set by the template caddy.service. The cluster writes parts of a Caddyfile to variables named CADDY_* in the environment " +
      "file of Upstream=: the proxy's own routes, redirections to TLS, an error for unknown hosts and, with shared, the Route= options of all services.",
    read(ctx) {
      const proxy = readProxy(ctx);
      return { proxy, files: impliedFile(proxy?.certificate, "secret") };
    },
  },
  {
    name: "ProxyRoute",
    value: "HOST=UNIT[:PORT_NAME]...",
    repeat: "adds",
    example: "ProxyRoute=www.example.org=web@.service",
    meaning:
      "With Proxy=: a route that the proxy's own configuration contains. No other service can declare its host.",
  },
  {
    name: "ProxyCertificate",
    value: "FILE",
    example: "ProxyCertificate=site.pem",
    meaning:
      "With Proxy=: a secret PEM file with the proxy's certificate chain and key. The cluster refuses a certificate that has " +
      "expired or lacks one of the proxy's hosts, and reports its coming expiry.",
  },
];

export const hooks: OptionHooks = { options };
