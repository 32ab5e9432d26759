// A Compose file may configure a reverse proxy by labels. They have no effect here. This file suggests the keys that
// replace them, and refuses a service that would be reachable without the protection that they gave it.
//
// Traefik, nginx-proxy and caddy-docker-proxy read labels and variables through Docker's socket, which no machine has.

import type { Text } from "./document.ts";
import type { Project } from "./load.ts";
import { isReachable, networkOwnerOf, type Published, publishesProxyPort } from "./networks.ts";
import { exposedPorts, route, whyUnroutable } from "./routes.ts";
import type { Value } from "./values.ts";

const protectingLabel =
  /^traefik\..*(\.tls\.options$|\.(basic|digest|forward)?auth\.|(white|allow)list)|^caddy.*(auth|import|_ip)|^swag_auth/i;

/** The kinds of Traefik's middlewares that turn no visitor away. */
const harmlessKind =
  /^(addprefix|buffering|circuitbreaker|compress|contenttype|errors|grpcweb|headers|inflightreq|ratelimit|redirect(regex|scheme)|replacepath(regex)?|retry|stripprefix(regex)?)$/i;

const ruleLabel = /^traefik\.(http\.routers\.[^.]+|(.+\.)?frontend)\.rule$/i;
const portLabel = /^traefik\.(http\.services\.[^.]+\.loadbalancer\.server\.)?port$/i;

/** A rule with one of these admits fewer requests than a route can. */
const restriction = /!|\b(ClientIP|Header\w*|Method|Query\w*|Path|PathRegexp) *[(:]/;

const wordsOf = (text = ""): string[] => text.match(/[^\s,`"]+/g) ?? [];

/** The routes for a rule of Traefik. */
function routesOf(rule: string): string[] {
  // Alternatives within parentheses share the other conditions.
  const isGrouped = /(?<!\w)\(/.test(rule);
  return (isGrouped ? [rule] : rule.split("||")).flatMap((part) => {
    const valuesOf = (matcher: string): string[] =>
      [...part.matchAll(new RegExp(`(?<![!\\w])${matcher}[(:]([^);]*)`, "g"))]
        .flatMap(([, list]) => wordsOf(list))
        .slice(0, 100);

    const prefixes = valuesOf("PathPrefix");
    return valuesOf("Host").flatMap((host) =>
      prefixes.length > 0 ? prefixes.map((path) => host + path) : host,
    );
  });
}

type Labels = readonly (readonly [name: string, value: Value])[];

function labelsOf(service: Value): Labels {
  const isDisabled = service.get("labels").get("traefik.enable").text() === "false";
  return service
    .get("labels")
    .entries()
    .filter(([name]) => !isDisabled || !name.startsWith("traefik."));
}

/** The name of a middleware does not tell what it does, so it is harmless only if the project defines it as such. */
function harmlessMiddlewares({ services }: Project): Set<string> {
  const definitions = [...services.values()].flatMap(labelsOf).flatMap(([label]) => {
    const [, name, kind = ""] = /^traefik\.http\.middlewares\.([^.]+)\.([^.]+)/i.exec(label) ?? [];
    return name === undefined ? [] : { name, isHarmless: harmlessKind.test(kind) };
  });

  const names = new Set(definitions.map(({ name }) => name));
  for (const { name, isHarmless } of definitions) if (!isHarmless) names.delete(name);
  return names;
}

/** The settings with which a proxy would turn some visitors of the service away. */
function protectionsOf(project: Project, service: Value, environment: ReadonlyMap<string, Text>): Value[] {
  const labels = [service, service.get("deploy")].flatMap(labelsOf);
  let harmless: Set<string> | undefined;

  const protects = (name: string, value: Value): boolean => {
    if (ruleLabel.test(name)) return restriction.test(value.text() ?? "");
    if (!/^traefik\..*\.middlewares$/i.test(name)) return protectingLabel.test(name);

    harmless ??= harmlessMiddlewares(project);
    return wordsOf(value.text()).some((one) => !harmless?.has(one.replace(/@docker$/, "")));
  };

  const isLocal = environment.get("NETWORK_ACCESS")?.text === "internal";

  return [
    ...labels.flatMap(([name, value]) => (protects(name, value) ? value : [])),
    ...(isLocal ? [service.get("environment").get("NETWORK_ACCESS")] : []),
  ];
}

/** The routes for the labels of caddy-docker-proxy. A site whose only upstreams are below paths serves only those. */
function caddyRoutes(labels: Labels): string[] {
  return labels.flatMap(([site, hosts]) => {
    if (!/^caddy(_\d+)?$/.test(site)) return [];

    const paths = labels.flatMap(([name, value]) => {
      if (!name.startsWith(`${site}.`) || !/reverse_proxy(_\d+)?$/.test(name)) return [];

      // The path precedes the upstreams, or is the argument of the directive around them.
      const outer = name.slice(0, name.lastIndexOf("."));
      const matchers = [
        value,
        ...labels.flatMap(([other, one]) => (other === outer && other !== site ? one : [])),
      ];
      return matchers.flatMap((one) => /^\/[^\s*]*/.exec(one.text() ?? "")?.[0] ?? [])[0] ?? "";
    });

    const prefixes = paths.length === 0 || paths.includes("") ? [""] : paths;
    return wordsOf(hosts.text()?.replaceAll("https://", "")).flatMap((host) =>
      prefixes.map((path) => host + path),
    );
  });
}

/** Refuses or warns of settings for a proxy, and names the keys that replace them. */
export function checkProxySettings(
  project: Project,
  service: Value,
  environment: ReadonlyMap<string, Text>,
  ports: readonly Published[],
): void {
  const labels = labelsOf(service);

  const texts = (pattern: RegExp): string[] =>
    labels.flatMap(([name, value]) => (pattern.test(name) ? (value.text() ?? []) : []));

  const variable = (name: string): string | undefined => environment.get(name)?.text;

  const protections = protectionsOf(project, service, environment);
  const owner = project.services.get(networkOwnerOf(project, service) ?? "") ?? service;
  for (const value of protections.length > 0 && isReachable(project, owner) ? protections : []) {
    value.refuse(
      "would have no effect, so routes and published ports would admit everyone; put the check into the proxy's directives, as basicauth or remote_ip (docs/guides/ingress.md), remove the service's ports, and then remove this setting",
    );
  }

  for (const [name, value] of labels) {
    if (/^traefik\.(tcp|udp)\.routers\.[^.]+\.entrypoints$/i.test(name)) {
      value.warn("has no effect; publish the port under ports");
    }
  }

  const found = [
    ...texts(ruleLabel).flatMap(routesOf),
    ...caddyRoutes(labels),
    ...wordsOf(variable("VIRTUAL_HOST")).map((host) => host + (variable("VIRTUAL_PATH") ?? "")),
  ];

  const isProxied = found.length + texts(ruleLabel).length + texts(/^traefik\.enable$/).length > 0;
  if (!isProxied || service.get("x-flotilla").get("routes").isSet) return;

  const routes = new Set(
    found.map((one) => one.replace(/\/$/, "")).filter((one) => route[0].test(one) && !/\.(\/|$)/.test(one)),
  );

  const port = [
    ...texts(portLabel),
    ...texts(/^caddy.*reverse_proxy$/).map((text) => /upstreams\D*(\d+)/.exec(text)?.[1]),
    variable("VIRTUAL_PORT"),
    ...exposedPorts(service),
    ports[0]?.target,
  ]
    .map(Number)
    .find((one) => one > 0);

  const target = port ?? 80;
  const occupied = [...project.services].flatMap(([name, one]) => (publishesProxyPort(one) ? name : []));
  const remedy = whyUnroutable(project, service);

  service.warn(
    [
      `has ${variable("VIRTUAL_HOST") ? "VIRTUAL_HOST" : "labels for a proxy"}, which no proxy can read here; add `,
      `x-flotilla: { routes: [${[...routes].join(", ") || "HOST"}], port: ${target} }`,
      port === undefined ? ", if it listens on port 80" : "",
      new Set(texts(portLabel)).size > 1 ? ", without the hosts of its other ports" : "",
      texts(/^caddy.*handle_path(_\d+)?$|\.stripprefix\./i).length > 0
        ? "; a route keeps its prefix in the path, which these labels remove"
        : "",
      protections.length > 0 ? "; first put its access checks into the proxy's directives" : "",
      remedy ? `; ${remedy}` : "",
      occupied.length > 0
        ? `; the cluster's proxy needs ports 80 and 443, so remove those from ${occupied.join(", ")}`
        : "",
    ].join(""),
  );
}
