// Converts the networking of a Compose project: each network becomes a Quadlet unit, and each container gets its
// networks, aliases and published ports. A published port is also declared with Port=, so that the scheduler keeps
// other users of it off the machine.

import { isIP } from "node:net";
import { isTranslated, parseAddress, parseAddressHook } from "../../../addresses/options.ts";
import type { Project } from "./load.ts";
import { literal, quote } from "./quoting.ts";
import { definedBinding, definedSettings, NOT_ISOLATED, networkNameOf } from "./shared-networks.ts";
import { type OutputFile, UnitWriter } from "./unit.ts";
import { type Form, forms, type Value } from "./values.ts";

const address: Form = [/^[\da-f.:/-]+$/i, "an address"];
const hostName: Form = [/^[\w.-]+$/, "a host name"];

/** The service whose network this one uses. */
export function networkOwnerOf(
  { name, services }: Pick<Project, "name" | "services">,
  service: Value,
): string | undefined {
  const [kind, other] = service.get("network_mode").text()?.split(":") ?? [];
  if (kind !== "container") return other;

  return [...services].find(
    ([key, one]) => (one.get("container_name").text() ?? `${name}-${key}-1`) === other,
  )?.[0];
}

/** The keys of the networks that a service has by its file. */
export function joinedBy(service: Value): string[] {
  if (service.get("network_mode").isSet) return [];

  const given = service.get("networks").entries();
  return given.length > 0 ? given.map(([key]) => key) : ["default"];
}

export const isInternal = ({ root }: Project, key: string): boolean =>
  root.get("networks").get(key).get("internal").boolean() === true;

/** Connects a container of the group to its networks, and returns their keys. `aliases` are its names there. */
export function writeNetworks(
  unit: UnitWriter,
  whole: Project,
  service: Value,
  aliases: readonly string[],
  container: string,
): string[] {
  const { name: project, root, services } = whole;
  const mode = service.get("network_mode");
  const text = mode.text([
    /^(host|none|bridge|(service|container):.+)$/,
    "host, none, bridge, service:NAME or container:NAME",
  ]);

  if (text !== undefined) {
    const other = networkOwnerOf(whole, service);
    if (other === undefined && text.includes(":")) {
      mode.refuse(
        "names a container of another project, which may run on another machine; add its file under include",
      );
    }

    if (service.get("networks").isSet) mode.refuse("cannot be combined with networks");
    if (other !== undefined && !services.has(other)) mode.refuse("names a service that does not exist");
    unit.option("Network", "network", other === undefined ? text : `${project}-${other}.container`);
    return [];
  }

  const joined = joinedBy(service).map((key) => [key, service.get("networks").get(key)] as const);

  const declared = new Set([
    "default",
    ...root
      .get("networks")
      .entries()
      .map(([key]) => key),
  ]);

  const names = joined.map(([key]) => networkNameOf(whole, key));
  const composeName = service.get("container_name").isSet ? container : `${unit.stem}-1`;

  for (const [index, [key, settings]] of joined.entries()) {
    if (!forms.name[0].test(key) || !declared.has(key)) settings.refuse("is not declared under networks");
    const option = (name: string, values: readonly string[]) => values.map((value) => `${name}=${value}`);
    const own = settings.check("service.networks").get("aliases").texts(hostName);

    // Docker also resolves NAME.NETWORK.
    const all = [...new Set([...aliases, composeName, ...own])].flatMap((one) => [
      one,
      `${one}.${names[index]}`,
    ]);

    const options = [
      ...option("alias", all),
      ...option("ip", settings.get("ipv4_address").texts(address)),
      ...option("ip6", omitsIpv6(whole, key) ? [] : settings.get("ipv6_address").texts(address)),
      ...option("mac", settings.get("mac_address").texts(address)),
    ].join(",");

    // The variable is empty or begins with a comma, so another option has to come before it.
    const kept = settings.get("ipv4_address").isSet ? "" : `\${SAME_ADDRESS_${index}}`;
    const given = literal(options) || `interface_name=eth${index}`;
    unit.expandedOption("Network", "network", `${literal(`${project}-${key}`)}.network:${given}${kept}`);
  }

  unit.run("ExecStartPre", "recall_addresses", ...names);
  unit.add("Service", "EnvironmentFile", "-%t/flotilla-compose/%N/@addresses");
  unit.run("ExecStartPost", "note_addresses", container);

  return joined.map(([key]) => key);
}

/** Podman enables IPv6 for any such subnet, whereas Docker ignores the subnet. */
const omitsIpv6 = (project: Project, key: string): boolean =>
  project.root.get("networks").get(key).get("enable_ipv6").boolean() === false;

/** With `isGrouping`, the project runs on one machine with the other users of the network. */
export function convertNetwork(whole: Project, key: string, isGrouping: boolean): OutputFile[] {
  const { name: project, root } = whole;
  const network = root.get("networks").get(key).check("network");
  const unit = new UnitWriter(whole, `${project}-${key}`, "-network");
  const isExternal = network.get("external").boolean();
  const name = networkNameOf(whole, key);

  // A bridge serves for an overlay, because the project runs on one machine.
  network.get("driver").oneOf("bridge", "overlay", "macvlan");

  unit.identify("Network", key);
  unit.add("Network", "NetworkName", name);
  if (isGrouping) unit.add("Unit", "X-ComposeNetwork", name);
  unit.add("Unit", "X-ComposeHostBinding", ownBinding(whole, key));

  if (isExternal) {
    unit.add("Unit", "X-ComposeExternal", "yes");
    for (const [option, value] of definedSettings(whole, name)) unit.add("Network", option, value);
  }

  // For the addresses of its containers; see recall_addresses in compose.sh.
  unit.add("Service", "RuntimeDirectory", `flotilla-compose/@${name}`);
  if (network.get("internal").boolean()) unit.add("Network", "Internal", "true");
  if (network.get("enable_ipv6").boolean()) unit.add("Network", "IPv6", "true");

  if (network.get("driver").text() === "macvlan") writeMacvlan(unit, network);
  else writeDriverOptions(unit, whole, key);

  if (!isMacvlan(whole, key)) unit.add("Network", "Options", NOT_ISOLATED);
  const ipam = network.get("ipam").check("network.ipam");
  ipam.get("driver").oneOf("default");

  for (const config of ipam.get("config").items()) {
    const subnet = config.check("network.ipam.config").get("subnet").required(address);
    if (subnet?.includes(":") && omitsIpv6(whole, key)) continue;

    unit.add("Network", "Subnet", subnet);
    unit.add("Network", "Gateway", config.get("gateway").text(address));
    unit.add("Network", "IPRange", config.get("ip_range").text(address));
  }

  for (const [label, value] of network.get("labels").entries()) {
    const scalar = value.scalar();
    const text = scalar ? unit.protect(scalar) : "";
    unit.add("Network", "Label", quote(`${literal(label)}=${text}`));
  }

  // Quadlet keeps a network that exists, so changed settings would never take effect.
  if (!isExternal && !network.get("name").isSet) {
    unit.add("Service", "ExecStopPost", `-podman network rm ${name}`);
  }

  // While no container uses it, it could otherwise move away, and the next one could not be added.
  unit.add("X-Fleet", "MachineOf", `${project}.service`);
  return unit.finish(`${unit.stem}.network`);
}

/** Its containers have addresses on the machines' own network, so they must never run twice. */
export const isMacvlan = (project: Project, key: string): boolean =>
  project.root.get("networks").get(key).get("driver").text() === "macvlan" ||
  definedSettings(project, networkNameOf(project, key)).some(
    ([option, value]) => option === "Driver" && value === "macvlan",
  );

function writeMacvlan(unit: UnitWriter, network: Value): void {
  const options = network.get("driver_opts");
  unit.add("Network", "Driver", "macvlan");
  unit.add("Network", "Options", `parent=${options.get("parent").required(forms.name)}`);

  for (const [key, value] of options.entries()) {
    if (key === "macvlan_mode") unit.add("Network", "Options", `mode=${value.required(forms.name)}`);
    else if (key !== "parent") value.warn("is ignored: it applies to Docker's driver");
  }

  if (!network.get("ipam").get("config").isSet) {
    network.get("ipam").refuse("must have config, with the subnet of the parent");
  }

  network.warn(
    "needs its parent interface on every machine, and neither resolves names nor publishes ports; give each container an ipv4_address, and also the default network",
  );
}

const DRIVER_PREFIX = "com.docker.network.";

/** Docker gives this address to the ports that name none. */
function ownBinding({ root }: Project, key: string): string | undefined {
  const option = root
    .get("networks")
    .get(key)
    .get("driver_opts")
    .get(`${DRIVER_PREFIX}bridge.host_binding_ipv4`);
  const ip = option.text();
  if (ip !== undefined && !isIP(ip)) return option.refuse("must be an IP address");
  return ip === "0.0.0.0" ? undefined : ip;
}

/** Docker publishes a port on one of the container's networks. Which one depends on its version, so the narrower choice counts. */
function defaultBinding(project: Project, service: Value): string {
  const bindings = new Set(
    joinedBy(service)
      .filter((key) => !isInternal(project, key))
      .flatMap(
        (key) => ownBinding(project, key) ?? definedBinding(project, networkNameOf(project, key)) ?? [],
      ),
  );

  if (bindings.size > 1) {
    service
      .get("ports")
      .refuse("needs an address before each port, because its networks differ in host_binding_ipv4");
  }

  return [...bindings][0] ?? "";
}

/** Docker reads these values as Go does. */
const isFalse = (value: Value): boolean => /^(0|f|false)$/i.test(value.text() ?? "");

/** Whether at most one container can be on the network. */
function hasOneUser({ root, services }: Project, key: string): boolean {
  const users = [...services.values()].filter((service) => joinedBy(service).includes(key));
  return users.length < 2 && !root.get("networks").get(key).get("name").isSet;
}

/** For an option that would close something: how to close it here, or nothing if the network is as closed without it. */
function remedyFor(project: Project, key: string, name: string, value: Value): string[] | undefined {
  switch (name) {
    case "bridge.enable_icc":
      return isFalse(value) && !hasOneUser(project, key)
        ? ["to separate containers, give them different networks"]
        : [];
    case "bridge.enable_ip_masquerade":
      return isFalse(value) && !isInternal(project, key)
        ? ["to prevent outgoing connections, set internal: true"]
        : [];
    case "bridge.inhibit_ipv4":
      return isFalse(value)
        ? []
        : ["the machine always has an address on the bridge; remove the option, and set internal: true"];
    case "bridge.gateway_mode_ipv4":
    case "bridge.gateway_mode_ipv6":
      return value.text() === "nat"
        ? []
        : ["only nat is; remove the option, and bind private ports to 127.0.0.1"];
    default:
      return undefined;
  }
}

function writeDriverOptions(unit: UnitWriter, project: Project, key: string): void {
  for (const [option, value] of project.root.get("networks").get(key).get("driver_opts").entries()) {
    const name = option.replace(DRIVER_PREFIX, "");
    const remedies = remedyFor(project, key, name, value);

    if (remedies) {
      for (const remedy of remedies) value.refuse(`is not supported: ${remedy}`);
    } else if (name === "driver.mtu") {
      for (const mtu of value.texts(forms.count)) unit.add("Network", "Options", `mtu=${mtu}`);
    } else if (name === "bridge.name") {
      for (const bridge of value.texts([/^[\w.-]{1,15}$/, "the name of an interface"])) {
        unit.add("Network", "PodmanArgs", `--interface-name=${bridge}`);
      }
    } else if (option !== `${DRIVER_PREFIX}bridge.host_binding_ipv4`) {
      value.warn(
        `is ignored: ${name === "enable_ipv6" ? "set enable_ipv6" : "it applies to Docker's driver"}`,
      );
    }
  }
}

/** A TCP port of the machine that leads to a container. */
export interface Published {
  /** 0 if Podman chooses it. */
  readonly port: number;
  readonly target: number;
  /** Whether a proxy on another machine can connect to it. */
  readonly isRoutable: boolean;
}

const shortPort = /^(?:(?:(\[[\da-f:.]+\]|[\da-f:.]*):)?([\d-]*):)?([\d-]+)(?:\/(tcp|udp))?$/i;

function portText(item: Value): string {
  if (item.node?.kind !== "map") return item.text() ?? "";

  const ip = item.check("service.ports").get("host_ip").text() ?? "";
  const [published = "", protocol = "tcp"] = [item.get("published").text(), item.get("protocol").text()];
  return `${ip}:${published}:${item.get("target").text()}/${protocol}`;
}

export const isProxyPort = (port: number): boolean => port === 80 || port === 443;

export const publishesProxyPort = (service: Value): boolean =>
  service
    .get("ports")
    .items()
    .some((item) => isProxyPort(Number(shortPort.exec(portText(item))?.[2])));

function rangeOf(text: string): { readonly first: number; readonly count: number } | undefined {
  const [, from, to = from] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text) ?? [];
  const [first, last] = [Number(from), Number(to)];
  return first >= 1 && first <= last && last <= 65_535 ? { first, count: last - first + 1 } : undefined;
}

const isLoopback = (ip = ""): boolean => /^(127\.|\[?::1\]?$)/.test(ip);

const addressOf = (project: Project, service: Value, item: Value): string =>
  shortPort.exec(portText(item))?.[1] || defaultBinding(project, service);

/** Whether a client on another machine can connect to a service. */
export const isReachable = (project: Project, service: Value): boolean =>
  service.get("x-flotilla").get("routes").isSet ||
  service.get("network_mode").text() === "host" ||
  service
    .get("ports")
    .items()
    .some((item) => !isLoopback(addressOf(project, service, item)));

/** Of a longer range, only the first ports are reserved. */
const RESERVED_MAX = 16;

/** Publishes and reserves the ports of a container. */
export function writePorts(unit: UnitWriter, project: Project, service: Value): Published[] {
  const { root, services } = project;
  const virtual = root
    .get("x-flotilla")
    .get("address")
    .texts()
    .map((text) => parseAddress(text)?.ip);

  const hook = parseAddressHook(root.get("x-flotilla").get("address_hook").text() ?? "");
  const isPinned = root.get("x-flotilla").get("machine").isSet;
  const isHost = service.get("network_mode").text() === "host";
  if (isHost && service.get("ports").isSet) service.get("ports").warn("is ignored with network_mode: host");

  if (
    !isPinned &&
    service.get("ports").items().length > 0 &&
    ![service, ...services.values()].some((one) => isReachable(project, one))
  ) {
    service
      .get("ports")
      .warn(
        "is bound to loopback, like all ports of the project, so only its current machine can connect; a site can get routes in x-flotilla, and x-flotilla.machine keeps the project in place",
      );
  }

  return (isHost ? [] : service.get("ports").items()).flatMap((item): Published[] => {
    const [, , given = "", inside = "", kind = "tcp"] = shortPort.exec(portText(item)) ?? [];
    const ip = addressOf(project, service, item);
    const choice = rangeOf(given);
    const isChoice = choice !== undefined && choice.count > 1 && rangeOf(inside)?.count === 1;

    if (isChoice) {
      item.warn(`publishes ${choice.first}, whereas Docker takes any free port of the range; write one port`);
    }

    const outside = isChoice ? String(choice.first) : given.replace(/^0$/, "");
    const [from, to] = [rangeOf(outside), rangeOf(inside)];
    if (!to || (outside !== "" && from?.count !== to.count)) {
      return item.refuse("must be [[ADDRESS:]PORT:]PORT[/udp], where ranges have the same length") ?? [];
    }

    const protocol = kind.toLowerCase();
    const suffix = protocol === "udp" ? "/udp" : "";
    const bound = /^[^[].*:|^:/.test(ip) ? `[${ip}]` : ip;
    const prefix = bound === "" ? outside && `${outside}:` : `${bound}:${outside}:`;

    unit.add("Container", "PublishPort", `${prefix}${inside}${suffix}`);
    const isVirtual = virtual.includes(ip.replace(/[[\]]/g, ""));
    if (!isPinned && !isVirtual && !/^(|0\.0\.0\.0|127\..*|\[::1?\])$/.test(bound)) {
      item.warn(
        "is bound to an address that other machines may lack, where it cannot start; set x-flotilla.machine or x-flotilla.address",
      );
    }

    if (isVirtual && isTranslated(hook)) {
      item.refuse(
        "is bound to an address that the provider translates, so it gets no clients; remove the address",
      );
    }

    if (outside === "53" && bound === "" && joinedBy(service).length > 0) {
      item.refuse(
        "collides with Podman's DNS server on port 53; set x-flotilla.address, and put that address before the port, or 0.0.0.0 if the machines' containers.conf has another dns_bind_port",
      );
    }

    // The cluster publishes a Port= at the machine's address.
    const isReserved = from !== undefined && !isLoopback(ip);
    const ports = Array.from({ length: Math.min(to.count, RESERVED_MAX) }, (_, index) => {
      const [port, target] = [from ? from.first + index : 0, to.first + index];
      if (isReserved) unit.add("X-Flotilla", "Port", `${protocol}-${port}:${port}${suffix}`);
      return { port, target, isRoutable: isReserved && !isVirtual };
    });

    return protocol === "tcp" ? ports : [];
  });
}
