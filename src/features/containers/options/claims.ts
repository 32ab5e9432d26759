// What a container or a network occupies on its machine. The claims follow from Quadlet's own options, which the generator repeats
// in the service, so units of every release have them without a new definition.

import { type Claim, portClaim } from "../../../core/unit/claim.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { listOf, type ParseContext } from "../../../core/unit/parse-context.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { parseAddress } from "../../addresses/options.ts";

/** Returns the values of a Quadlet option, followed by those of the equivalent flags in `PodmanArgs=`. */
type Settings = (key: string, ...flags: string[]) => string[];

export function readClaims(ctx: ParseContext): Claim[] {
  const container = settingsOf(ctx, "X-Container");
  return [
    ...nameClaims("ContainerName=", "container name", container("ContainerName", "--name")),
    ...container("PublishPort", "--publish", "-p").flatMap(publishedClaims),
    ...networkClaims(settingsOf(ctx, "X-Network"), ctx.name.name),
  ];
}

function settingsOf(ctx: ParseContext, section: string): Settings {
  const wordsOf = (key: string): string[] =>
    listOf(ctx, section, key).flatMap(({ value }) => splitWords(value, "drop") ?? []);

  const args = wordsOf("PodmanArgs").flatMap((word) => /^(-[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
  return (key, ...flags) =>
    [...wordsOf(key), ...args.filter((_, index) => flags.includes(args[index - 1] ?? ""))]
      .flatMap((value) => expandSpecifiers(value, ctx.name) ?? [])
      // Only the machine knows the value of a variable.
      .filter((value) => !value.includes("$"));
}

const nameClaims = (option: string, kind: string, names: readonly string[]): Claim[] =>
  names
    .slice(-1)
    .map((name) => ({ option, title: `the ${kind} ${name}`, space: `${kind} ${name}`, first: 0n, last: 0n }));

function publishedClaims(value: string): Claim[] {
  const [, ip = "", first, last, isUdp] =
    /^(?:\[?([\da-f:.]*)\]?:)?([1-9]\d{0,4})(?:-(\d{1,5}))?:[\d-]+(?:\/tcp|(\/udp))?$/i.exec(value) ?? [];
  if (first === undefined) return [];

  const claim = portClaim({ port: Number(first), protocol: isUdp ? "udp" : "tcp" });
  return [
    { ...claim, option: "PublishPort=", last: BigInt(last ?? first), address: parseAddress(ip)?.ip ?? "" },
  ];
}

function networkClaims(network: Settings, unit: string): Claim[] {
  // Networks that join an existing link may have the same subnet and interface.
  const isOwnBridge =
    (network("Driver", "--driver", "-d").at(-1) ?? "bridge") === "bridge" &&
    !network("Options", "--opt", "-o").some((option) => /^(mode=unmanaged|vlan=)/.test(option));
  if (!isOwnBridge) return [];

  const object = network("NetworkName").at(-1) ?? `systemd-${unit.replace(/-network\.service$/, "")}`;
  return [
    ...network("Subnet", "--subnet").flatMap(subnetClaims),
    ...nameClaims("InterfaceName=", "bridge", network("InterfaceName", "--interface-name")),
  ].map((claim) => ({ ...claim, object }));
}

export function subnetClaims(value: string): Claim[] {
  const subnet = parseAddress(value);
  if (!subnet) return [];

  const isV6 = subnet.ip.includes(":");
  const size = 1n << BigInt((isV6 ? 128 : 32) - subnet.prefixLength);
  const first = (numberOf(subnet.ip) / size) * size;
  const space = isV6 ? "IPv6" : "IPv4";

  return [{ option: "Subnet=", title: `the subnet ${value}`, space, first, last: first + size - 1n }];
}

/** `ip` is in canonical form. */
function numberOf(ip: string): bigint {
  if (!ip.includes(":")) return ip.split(".").reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n);

  const [head = "", tail = ""] = ip
    .split("::")
    .map((half) => half.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, "0")));
  return BigInt(`0x${head.padEnd(32 - tail.length, "0")}${tail}`);
}
