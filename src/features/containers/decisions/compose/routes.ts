// A Compose service can ask for host names that the cluster's proxy routes to it. The proxy may run on another machine,
// so it needs a port of the service's machine. This file chooses that port, and writes the routes into the unit.

import { createHash } from "node:crypto";
import { FIRST_PRIVATE_PORT, privatePortName } from "../published-ports.ts";
import type { Project } from "./load.ts";
import { isInternal, isProxyPort, joinedBy, networkOwnerOf, type Published } from "./networks.ts";
import type { UnitWriter } from "./unit.ts";
import type { Form, Value } from "./values.ts";

export const route: Form = [/^(http:\/\/)?[a-z\d.-]+(\/[\w./~-]*)?$/i, "[http://]HOST[/PREFIX]"];

/** The TCP ports under `expose`. */
export function exposedPorts(service: Value): number[] {
  const { node } = service.get("expose");
  const texts =
    node?.kind === "list" ? node.items.flatMap((one) => (one.kind === "text" ? one.text : [])) : [];
  return texts.map((text) => Number(text.replace("/tcp", ""))).filter((port) => port > 0);
}

const PRIVATE_PORTS = { first: FIRST_PRIVATE_PORT, count: 4_000 };

/** A service keeps its port. A new one gets one that follows from its name, unless that is taken. */
function privatePortFor({ name, services, files }: Project, stem: string): number {
  const ports = new Map<string, number>();
  for (const [unit, text] of files.deployed ?? []) {
    const port = new RegExp(`^Port=${privatePortName}:(\\d+)$`, "m").exec(text)?.[1];
    if (port) ports.set(unit.replace(/@?\.service$/, ""), Number(port));
  }

  const { first, count } = PRIVATE_PORTS;
  for (const one of [...services.keys()].map((key) => `${name}-${key}`).filter((one) => !ports.has(one))) {
    const taken = new Set(ports.values());
    let port = first + (createHash("sha256").update(one).digest().readUInt32BE() % count);
    while (taken.has(port)) port++;
    ports.set(one, port);
  }

  return ports.get(stem) ?? first;
}

/** Why no port of the machine can lead to this service, with the remedy. */
export function whyUnroutable(project: Project, service: Value): string | undefined {
  const owner = networkOwnerOf(project, service);
  if (owner !== undefined) return `put the routes on ${owner}, whose network it uses`;

  const mode = service.get("network_mode").text();
  if (mode !== undefined) return mode === "none" ? "remove network_mode: none" : undefined;

  return joinedBy(service).every((key) => isInternal(project, key))
    ? "add a network that is not internal"
    : undefined;
}

/** Routes host names to a published port, or else to one that only the cluster's machines can reach. */
export function writeRoutes(
  unit: UnitWriter,
  project: Project,
  service: Value,
  ports: readonly Published[],
): undefined {
  const extension = service.get("x-flotilla");
  const [routes, chosen] = [extension.get("routes"), extension.get("port")];
  const hosts = routes.texts(route);
  const wanted = chosen.count();

  if (hosts.length === 0) return chosen.isSet ? chosen.warn("is ignored without routes") : undefined;

  const routable = ports.filter(({ isRoutable }) => isRoutable);
  const target = wanted ?? (routable[0] ?? ports[0])?.target ?? exposedPorts(service)[0];
  if (!target || target > 65_535) {
    return routes.refuse("needs the port on which the service listens: add port: 80, for example");
  }

  const isHost = service.get("network_mode").text() === "host";
  const port = isHost ? target : routable.find((one) => one.target === target)?.port;
  if (isHost) unit.add("X-Flotilla", "Port", `tcp-${port}:${port}`);

  if (port === undefined) {
    const remedy = whyUnroutable(project, service);
    if (remedy) return routes.refuse(`cannot reach the service: ${remedy}`);

    const own = privatePortFor(project, unit.stem);
    unit.add("Container", "PublishPort", `127.0.0.1:${own}:${target}`);
    unit.add("X-Flotilla", "Port", `${privatePortName}:${own}`);
  } else if (isProxyPort(port)) {
    routes.warn(
      `leads to port ${port}, which the proxy occupies on its machines; ${isHost ? "use another port" : "remove it from ports"}`,
    );
  }

  for (const host of hosts) {
    unit.add("X-Flotilla", "Route", `${host}=${port === undefined ? privatePortName : `tcp-${port}`}`);
  }
}
