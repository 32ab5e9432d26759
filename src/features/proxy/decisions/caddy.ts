// The Caddyfile of the shipped proxy has placeholders for everything that depends on the cluster: its sites, the
// addresses of their instances, and the other proxies. This file writes the text for those placeholders.
// ../decisions.ts chooses the addresses.

import { originOf, type ProxyOptions, type Site, urlOf } from "../options.ts";

/** A route that a service declares, with the addresses of its instances. */
export interface ServedRoute extends Site {
  readonly addresses: readonly string[];
}

const ROUTE_HEADER = "Flotilla-Retry-Route";
const NOT_FOUND = "`No service is routed to this address.` 404";

const anyHost = (isSecure: boolean, port = isSecure ? 443 : 80): Site => ({
  isSecure,
  host: "",
  port,
  prefix: "",
});

/**
 * The parts of a proxy's Caddyfile that the cluster supplies, by variable. `own` has the addresses for each variable of Upstream=.
 * The parts import the snippets of caddy.service.njk, whose names are part of stored units. They are put in double quotes in an
 * environment file, so they have no quote, backslash or dollar sign.
 */
export function caddyVariables(
  proxy: ProxyOptions,
  own: ReadonlyMap<string, readonly string[]>,
  declared: readonly ServedRoute[],
  peers: readonly string[] = [],
): Map<string, string> {
  const all = [...own, ...declared.map((route) => [urlOf(route), route.addresses] as const)];
  const retries = all
    .filter(([, addresses]) => addresses.length > 0)
    .flatMap(([id, addresses], index) => [
      `@${index} header ${ROUTE_HEADER} ${id}`,
      `reverse_proxy @${index} ${addresses.join(" ")} {`,
      "import retry",
      "}",
    ]);

  const ownLines = (id: string, addresses: readonly string[]): string[] => {
    const isSecure = proxy.routes.some((route, index) => route.isSecure && id === `UPSTREAM_${index + 1}`);
    return [...(isSecure ? secureChallengeRelay(peers) : []), ...firstAttempt(id, [], addresses)];
  };

  const variables = new Map([
    ...[...own].map(([id, addresses]) => [`CADDY_${id}`, ownLines(id, addresses).join("\n")] as const),
    ["CADDY_RETRIES", retries.join("\n")],
    ["CADDY_SITES", caddySites(proxy, declared, peers)],
  ]);

  if (peers.length === 0) return variables;

  // A first start waits for these, which is needless without a certificate to order.
  if ([...proxy.routes, ...declared].some(({ isSecure }) => isSecure)) {
    variables.set("CADDY_PEERS", peers.join(" "));
  }

  // A challenge in the TLS handshake cannot be relayed.
  return variables.set("CADDY_CHALLENGES", "disable_tlsalpn_challenge");
}

const CHALLENGES = "/.well-known/acme-challenge/*";

/** Makes each attempt of a request go to the next peer. */
const nextPeerMap = (peers: readonly string[]): string[] => [
  "map {upstream_hostport} {next_peer} {",
  ...peers.slice(1).map((peer, index) => `${peers[index]} ${peer}`),
  `default ${peers[0]}`,
  "}",
];

/**
 * The directives of a site on port 80 that answers with `response`. A CA may send its challenge to any proxy, but only the one that
 * has ordered the certificate knows the answer, which Caddy gives before any directive. The others ask each peer in turn.
 */
function withChallengeRelay(response: string, peers: readonly string[]): string[] {
  if (peers.length === 0) return [response];

  return [
    ...nextPeerMap(peers),
    "@relayed header Flotilla-Relayed *",
    "route {",
    // Caddy tries the next peer only if there is no response.
    "abort @relayed",
    `reverse_proxy ${CHALLENGES} {next_peer} {`,
    "header_up Flotilla-Relayed yes",
    `lb_retries ${peers.length - 1}`,
    "transport http {",
    "keepalive off",
    "dial_timeout 1s",
    "response_header_timeout 3s",
    "}",
    "}",
    response,
    "}",
    // An application may answer challenges of its own behind the redirection.
    "handle_errors {",
    `route ${CHALLENGES} {`,
    response,
    "}",
    "}",
  ];
}

/**
 * The directives with which a site with TLS passes a challenge to port 80 of the first peer that is up, which asks the others. Such
 * a challenge comes from a CDN that redirects to HTTPS. If no proxy knows it, the request continues to the application.
 */
function secureChallengeRelay(peers: readonly string[]): string[] {
  if (peers.length === 0) {
    return [];
  }

  return [
    ...nextPeerMap(peers),
    "@flotilla_challenge {",
    "method GET",
    `path ${CHALLENGES}`,
    "}",
    "route @flotilla_challenge {",
    "reverse_proxy {next_peer} {",
    `lb_retries ${peers.length - 1}`,
    "transport http {",
    "keepalive off",
    "dial_timeout 1s",
    "response_header_timeout 8s",
    "}",
    // A handler that writes no response lets the request continue.
    "@unknown status 3xx 4xx 5xx",
    "handle_response @unknown {",
    "vars flotilla_challenge unknown",
    "}",
    "}",
    "}",
  ];
}

/**
 * Sends a request to one instance. Caddy evaluates the placeholder of an address for each attempt, and has set `upstream_hostport`
 * by the second one, which therefore goes to the site for retries. `id` identifies the route there, also after a reload.
 */
function firstAttempt(id: string, matcher: readonly string[], addresses: readonly string[]): string[] {
  const placeholderOf = (address: string): string => `{to_${address.replace(/\W/g, "_")}}`;
  return [
    ...addresses.flatMap((address) => [
      `map {upstream_hostport} ${placeholderOf(address)} {`,
      "import after_failure",
      `default ${address}`,
      "}",
    ]),
    ["reverse_proxy", ...matcher, ...addresses.map(placeholderOf), "{"].join(" "),
    ...(addresses.length === 0 ? ["import no_instance"] : []),
    `header_up ${ROUTE_HEADER} ${id}`,
    "import balance",
    "}",
  ];
}

/** The sites that a proxy has besides its own routes. */
export function caddySites(
  proxy: ProxyOptions,
  declared: readonly ServedRoute[],
  peers: readonly string[] = [],
): string {
  const sites = new Map<string, readonly string[] | "own">(
    proxy.routes.map((route) => [originOf(route), "own"]),
  );

  // The size of the configuration is limited, so the sites share the relay, and import it with fewer bytes than they need without it.
  const secureImports = peers.length > 0 ? ["import flotilla_tls"] : ["import secure", "import site"];
  if (peers.length > 0) {
    sites.set("(flotilla_tls)", [...secureChallengeRelay(peers), "import secure", "import site"]);
  }

  /** Caddy rejects a second site with the same address. */
  const add = (site: Site, lines: () => readonly string[]): void => {
    if (!sites.has(originOf(site))) sites.set(originOf(site), lines());
  };

  const byOrigin = new Map<string, ServedRoute[]>(declared.map((route) => [originOf(route), []]));
  for (const route of declared) byOrigin.get(originOf(route))?.push(route);

  for (const route of declared) {
    add(route, () => [
      ...(route.isSecure ? secureImports : ["import site"]),
      ...proxyLines(byOrigin.get(originOf(route)) ?? []),
    ]);
  }

  const routes = [...proxy.routes, ...declared];
  const secure = routes
    .filter(({ isSecure }) => isSecure)
    .sort((a, b) => Number(b.port === 443) - Number(a.port === 443));

  // The site for unknown hosts would take precedence over Caddy's own redirections.
  const redirected = new Map<string, number>();
  for (const { host, port } of secure) {
    const origin = originOf({ ...anyHost(false), host });
    if (host !== "" && !sites.has(origin) && !redirected.has(origin)) redirected.set(origin, port);
  }

  for (const port of new Set(redirected.values())) {
    const origins = [...redirected.keys()].filter((origin) => redirected.get(origin) === port);
    const redirection = `redir https://{host}${port === 443 ? "" : `:${port}`}{uri} 308`;
    sites.set(origins.join(" "), ["import listen", ...withChallengeRelay(redirection, peers)]);
  }

  const listeners = [
    ...(proxy.routes.length === 0 ? [anyHost(true)] : []),
    ...(proxy.routes.length === 0 || secure.length > 0 ? [anyHost(false)] : []),
    ...routes.map(({ isSecure, port }) => anyHost(isSecure, port)),
  ];

  // A peer may learn of a new host, and order its certificate, before this proxy does.
  for (const listener of listeners) {
    add(listener, () => [
      "import listen",
      ...withChallengeRelay(`respond ${NOT_FOUND}`, listener.port === 80 ? peers : []),
    ]);
  }

  return [...sites]
    .flatMap(([origin, lines]) => (lines === "own" ? [] : [`${origin} {`, ...lines, "}"]))
    .join("\n");
}

/** The handlers for the routes of one host. */
function proxyLines(routes: readonly ServedRoute[]): string[] {
  const longestFirst = [...routes].sort((a, b) => b.prefix.length - a.prefix.length);
  const pathsOf = ({ prefix }: Site): string => `${prefix} ${prefix}/*`;

  // A `handle` block would take precedence over the template's `directives`.
  const handlers = longestFirst.flatMap((route, index) => {
    const matcher = route.prefix === "" ? [] : [`@flotilla_${index}`];
    return [
      ...matcher.map((name) => `${name} path ${pathsOf(route)}`),
      ...firstAttempt(urlOf(route), matcher, route.addresses),
    ];
  });

  const otherPaths = routes.some(({ prefix }) => prefix === "")
    ? []
    : [`@flotilla_other not path ${routes.map(pathsOf).join(" ")}`, `respond @flotilla_other ${NOT_FOUND}`];
  return [...handlers, ...otherPaths];
}
