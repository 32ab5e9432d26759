// A Compose file may configure a reverse proxy by labels. This file warns that they have no effect, and suggests the
// keys that replace them.
//
// Traefik, nginx-proxy and caddy-docker-proxy read labels and variables through Docker's socket, which no machine has.

import type { Text } from "./document.ts";
import type { Project } from "./load.ts";
import { type Published, publishesProxyPort } from "./networks.ts";
import { exposedPorts, route, whyUnroutable } from "./routes.ts";
import type { Value } from "./values.ts";

/** The name of a middleware does not tell what it does, so each counts. */
const protectingLabel =
  /^traefik\..*(\.middlewares$|\.tls\.options$|\.(basic|digest|forward)?auth\.|(white|allow)list)|^caddy.*(auth|import|_ip)|^swag_auth/i;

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

/** Warns of settings for a proxy, and names the keys that replace them. */
export function warnOfProxySettings(
  project: Project,
  service: Value,
  environment: ReadonlyMap<string, Text>,
  ports: readonly Published[],
): void {
  const isDisabled = service.get("labels").get("traefik.enable").text() === "false";
  const labels = service
    .get("labels")
    .entries()
    .filter(([name]) => !isDisabled || !name.startsWith("traefik."));

  const texts = (pattern: RegExp): string[] =>
    labels.flatMap(([name, value]) => (pattern.test(name) ? (value.text() ?? []) : []));

  const variable = (name: string): string | undefined => environment.get(name)?.text;

  const unprotected =
    "has no effect, so routes and published ports admit everyone; if it protects the site, put those on a proxy service that has the same check in its configuration file";

  for (const [name, value] of labels) {
    if (protectingLabel.test(name) || (ruleLabel.test(name) && restriction.test(value.text() ?? ""))) {
      value.warn(unprotected);
    }
  }

  if (variable("NETWORK_ACCESS") === "internal") service.warn(`sets NETWORK_ACCESS, which ${unprotected}`);
  for (const [name, value] of labels) {
    if (/^traefik\.(tcp|udp)\.routers\.[^.]+\.entrypoints$/i.test(name)) {
      value.warn("has no effect; publish the port under ports");
    }
  }

  const found = [
    ...texts(ruleLabel).flatMap(routesOf),
    ...texts(/^caddy(_\d+)?$/).flatMap((text) => wordsOf(text.replaceAll("https://", ""))),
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
      remedy ? `; ${remedy}` : "",
      occupied.length > 0
        ? `; the cluster's proxy needs ports 80 and 443, so remove those from ${occupied.join(", ")}`
        : "",
    ].join(""),
  );
}
