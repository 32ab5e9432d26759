import type { OptionHooks } from "../../core/unit/hooks.ts";
import {
  type FlotillaOption,
  hasOption,
  impliedFile,
  invalidOption,
  type OptionContext,
  readOption,
} from "../../core/unit/option.ts";
import { type Item, isSet, lastOf, valuesOf } from "../../core/unit/parse-context.ts";
import { parseBoolean } from "../../core/unit/values.ts";

/** An address that follows a unit from machine to machine. */
export interface FloatingAddress {
  /** In its shortest form: `192.0.2.50`, `2001:db8::50`. */
  readonly ip: string;
  readonly prefixLength: number;
  /** The network interface; undefined for the one whose network contains the address. */
  readonly card: string | undefined;
}

/** Where each machine records the interface of each address. */
export const addressDirectory = "/run/flotilla-addresses";
/** Where the unit that holds an address leaves a code and a message when it fails. */
export const addressProblemPath = (ip: string): string => `${addressDirectory}/${ip}.problem`;

/** The unit that holds an address. It is active while the address is on its machine. */
export const addressUnitName = (ip: string): string => `flotilla-address@${ip}.service`;
export const addressOfUnit = (unit: string): string | undefined =>
  /^flotilla-address@(.+)\.service$/.exec(unit)?.[1];

const section = "X-Flotilla";
const example = "for example Address=192.0.2.50/24, or Address=2001:db8::50/64 eth1";

/** Reads Address=, which may be given several times. @throws FlotillaError `flotilla-option-invalid` */
export function readAddresses(ctx: OptionContext): FloatingAddress[] {
  const items = valuesOf(ctx, section, "Address");
  const [first] = items;
  // Only the instances of a template have addresses.
  if (first === undefined || ctx.name.isTemplate) return [];
  const refuse = ({ line }: Item, message: string, hint: string) => invalidOption(ctx, line, message, hint);
  if (ctx.name.type !== "service" && ctx.name.type !== "socket")
    throw refuse(
      first,
      `Address= is valid only in service and socket units, not in ${ctx.name.name}`,
      "set it in the service unit",
    );
  if (isSet(ctx, "Service", "PrivateNetwork"))
    throw refuse(
      first,
      "Address= cannot be used with PrivateNetwork=yes",
      "the address is configured in the machine's network namespace",
    );
  if (parseBoolean(lastOf(ctx, section, "Exclusive")?.text ?? "") === false)
    throw refuse(
      first,
      "Address= cannot be used with Exclusive=no",
      "only one machine can hold an address; remove Exclusive=no",
    );
  const addresses = items.map((item) => {
    const address = parseAddress(item.text);
    if (address === undefined) throw refuse(item, `invalid value: Address=${item.text}`, example);
    const why = whyUnusable(address);
    if (why !== undefined) throw refuse(item, `Address=${item.text} ${why}`, example);
    return address;
  });
  return [...new Map(addresses.map((address) => [address.ip, address])).values()];
}

/** @throws FlotillaError `flotilla-option-invalid` */
function readAddressHook(ctx: OptionContext): string | undefined {
  const hook = lastOf(ctx, section, "AddressHook");
  if (hook && !lastOf(ctx, section, "Address") && !ctx.name.isTemplate)
    throw invalidOption(ctx, hook.line, "AddressHook= has no effect without Address=", example);
  return readOption(ctx, "AddressHook", (text) => (/^\w[\w.@+-]*$/.test(text) ? text : undefined));
}

/** Parses `192.0.2.50/24 eth1`. The prefix length and the interface are optional. */
export function parseAddress(text: string): FloatingAddress | undefined {
  const [, given = "", length, card] =
    /^([\da-fA-F:.]+)(?:\/(\d{1,3}))?(?:\s+([^\s/:%]{1,15}))?$/.exec(text) ?? [];
  const ip = canonicalIp(given);
  if (ip === undefined) return undefined;
  const longest = ip.includes(":") ? 128 : 32;
  const prefixLength = length === undefined ? longest : Number(length);
  return prefixLength >= 1 && prefixLength <= longest ? { ip, prefixLength, card } : undefined;
}

/** The URL parser normalizes addresses, but also accepts `192.0.2` and names such as `192.0.2.5a`. */
function canonicalIp(text: string): string | undefined {
  const host = text.includes(":") ? `[${text}]` : text;
  if (!URL.canParse(`http://${host}`)) return undefined;
  const { hostname } = new URL(`http://${host}`);
  if (text.includes(":")) return hostname.slice(1, -1);
  return hostname === text && /^\d+(\.\d+){3}$/.test(text) ? text : undefined;
}

/** Why no host can have this address. */
function whyUnusable({ ip, prefixLength }: FloatingAddress): string | undefined {
  if (ip.includes(":")) {
    if (ip === "::" || ip === "::1" || /^ff/.test(ip)) return "is not a host address";
    return /^fe[89ab]/.test(ip)
      ? "is a link-local address, which clients cannot use without naming an interface"
      : undefined;
  }
  const octets = ip.split(".").map(Number);
  const [first = 0] = octets;
  if (first === 0 || first === 127 || first >= 224) return "is not a host address";
  const host = octets.reduce((sum, octet) => sum * 256 + octet, 0) % 2 ** (32 - prefixLength);
  const isReserved = prefixLength < 31 && (host === 0 || host === 2 ** (32 - prefixLength) - 1);
  return isReserved ? `is ${host === 0 ? "the network address" : "the broadcast address"}` : undefined;
}

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** The virtual IP addresses that move with the unit. */
    readonly addresses: readonly FloatingAddress[];
    /** The script that tells the hosting provider to route the addresses. */
    readonly addressHook: string | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Address",
    value: "IP[/LENGTH] [INTERFACE]",
    repeat: { per: "address", keysOf: (text) => [parseAddress(text)?.ip ?? text] },
    example: "Address=192.0.2.50/24",
    format: 6,
    isForPlacement: true,
    meaning:
      "A virtual IP address that follows this service or socket. It is configured on the unit's machine " +
      "before the unit starts and is announced to the network, so clients need no DNS. It is removed from " +
      "that machine before another machine configures it, even during a network partition. LENGTH is the " +
      "prefix length (default: 32 or 128). INTERFACE is the network interface, such as eth1 (default: the " +
      "interface whose network contains the address). If another host already uses the address, the unit " +
      "does not start. Implies Exclusive=yes. Cannot be combined with " +
      "Global=.",
    // The addresses of a replica set belong to its primary.
    read: (ctx) => ({ addresses: hasOption(ctx, "PrimaryHook") ? [] : readAddresses(ctx) }),
  },
  {
    name: "AddressHook",
    value: "FILE",
    example: "AddressHook=move-ip.sh",
    format: 10,
    isForPlacement: true,
    meaning:
      "With Address=: a script in the unit file's directory that tells the hosting provider to route the address to this " +
      "machine. It runs as root with the address as its argument, before the unit starts, and has 60 s to succeed. It is " +
      "stored as a secret, so it may contain an API token.",
    read(ctx) {
      const addressHook = readAddressHook(ctx);
      return { addressHook, files: impliedFile(addressHook, "secret") };
    },
  },
];

export const hooks: OptionHooks = {
  options,
  partsOf: ({ flotilla }) => flotilla.addresses.map(({ ip }) => addressUnitName(ip)),
  isPart: (name) => addressOfUnit(name) !== undefined,
};
