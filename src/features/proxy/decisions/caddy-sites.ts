import { originOf, type ProxyOptions, type Site, urlOf } from "../options/route.ts";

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
  return new Map([
    ...[...own].map(
      ([id, addresses]) => [`CADDY_${id}`, firstAttempt(id, [], addresses).join("\n")] as const,
    ),
    ["CADDY_RETRIES", retries.join("\n")],
    ["CADDY_SITES", caddySites(proxy, declared)],
  ]);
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
export function caddySites(proxy: ProxyOptions, declared: readonly ServedRoute[]): string {
  const sites = new Map<string, readonly string[] | "own">(
    proxy.routes.map((route) => [originOf(route), "own"]),
  );
  /** Caddy rejects a second site with the same address. */
  const add = (site: Site, lines: () => readonly string[]): void => {
    if (!sites.has(originOf(site))) sites.set(originOf(site), lines());
  };
  for (const route of declared)
    add(route, () => proxyLines(declared.filter((other) => originOf(other) === originOf(route))));
  const routes = [...proxy.routes, ...declared];
  const secure = routes
    .filter(({ isSecure }) => isSecure)
    .sort((a, b) => Number(b.port === 443) - Number(a.port === 443));
  // The site for unknown hosts would take precedence over Caddy's own redirections.
  for (const { host, port } of secure.filter(({ host }) => host !== ""))
    add({ ...anyHost(false), host }, () => [
      "import listen",
      `redir https://{host}${port === 443 ? "" : `:${port}`}{uri} 308`,
    ]);
  const listeners = [
    ...(proxy.routes.length === 0 ? [anyHost(true)] : []),
    ...(proxy.routes.length === 0 || secure.length > 0 ? [anyHost(false)] : []),
    ...routes.map(({ isSecure, port }) => anyHost(isSecure, port)),
  ];
  for (const listener of listeners) add(listener, () => ["import listen", `respond ${NOT_FOUND}`]);
  return [...sites]
    .flatMap(([origin, lines]) => (lines === "own" ? [] : [`${origin} {`, ...lines, "}"]))
    .join("\n");
}

/** The contents of the site for the routes of one host. */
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
  return [...(routes[0]?.isSecure ? ["import secure"] : []), "import site", ...handlers, ...otherPaths];
}
