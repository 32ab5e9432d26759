// Parses Address=, an IP address that follows its unit from machine to machine, and AddressHook=, which asks a cloud
// provider or a script to route it there. scripts.ts generates the unit that sets the address.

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
  if (ctx.name.type !== "service" && ctx.name.type !== "socket") {
    throw refuse(
      first,
      `Address= is valid only in service and socket units, not in ${ctx.name.name}`,
      "set it in the service unit",
    );
  }

  if (isSet(ctx, "Service", "PrivateNetwork")) {
    throw refuse(
      first,
      "Address= cannot be used with PrivateNetwork=yes",
      "the address is configured in the machine's network namespace",
    );
  }

  if (parseBoolean(lastOf(ctx, section, "Exclusive")?.text ?? "") === false) {
    throw refuse(
      first,
      "Address= cannot be used with Exclusive=no",
      "only one machine can hold an address; remove Exclusive=no",
    );
  }

  const addresses = items.map((item) => {
    const address = parseAddress(item.text);
    if (address === undefined) throw refuse(item, `invalid value: Address=${item.text}`, example);

    const why = whyUnusable(address);
    if (why !== undefined) throw refuse(item, `Address=${item.text} ${why}`, example);
    return address;
  });

  return [...new Map(addresses.map((address) => [address.ip, address])).values()];
}

export const providers = ["hetzner", "digitalocean", "aws"] as const;
export type Provider = (typeof providers)[number];

export interface AddressHook {
  /** Undefined for a user's own script. */
  readonly provider: Provider | undefined;
  /** The secret: the provider's credentials, or else the script. */
  readonly file: string;
}

/** Parses `move-ip.sh` or `hetzner:cloud.env`. */
export function parseAddressHook(text: string): AddressHook | undefined {
  const [, prefix, file] = /^(?:(\w+):)?(\w[\w.@+-]*)$/.exec(text) ?? [];
  const provider = providers.find((name) => name === prefix);
  return file === undefined || provider !== prefix ? undefined : { provider, file };
}

export const formatAddressHook = ({ provider, file }: AddressHook): string =>
  provider ? `${provider}:${file}` : file;

/** Whether packets for the address arrive with another address of the machine as their destination. */
export const isTranslated = (hook: AddressHook | undefined): boolean =>
  hook?.provider === "digitalocean" || hook?.provider === "aws";

/** The options that may name the address on which a unit listens. */
export const bindingOptions = [
  ["Service", "ExecStart"],
  ["Socket", "ListenStream"],
  ["Socket", "ListenDatagram"],
] as const;

/** @throws FlotillaError `flotilla-option-invalid` */
function readAddressHook(ctx: OptionContext): AddressHook | undefined {
  const item = lastOf(ctx, section, "AddressHook");
  if (item && !lastOf(ctx, section, "Address") && !ctx.name.isTemplate) {
    throw invalidOption(ctx, item.line, "AddressHook= has no effect without Address=", example);
  }

  const hook = readOption(ctx, "AddressHook", parseAddressHook);
  if (item && hook && isTranslated(hook)) checkTranslated(ctx, item, hook);
  return hook;
}

function checkTranslated(ctx: OptionContext, { line }: Item, { provider }: AddressHook): void {
  const quiet = { ...ctx, warnings: [] };
  const ips = readAddresses(quiet).map(({ ip }) => ip);
  if (ips.some((ip) => ip.includes(":"))) {
    throw invalidOption(
      ctx,
      line,
      `the ${provider} hook moves only IPv4 addresses`,
      "remove the IPv6 address",
    );
  }

  if (provider === "digitalocean" && ips.length > 1) {
    throw invalidOption(ctx, line, "a Droplet can have only one Reserved IP", "remove the other addresses");
  }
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
    /** What tells the hosting provider to route the addresses. */
    readonly addressHook: AddressHook | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Address",
    value: "IP[/LENGTH] [INTERFACE]",
    repeat: { per: "address", keysOf: (text) => [parseAddress(text)?.ip ?? text] },
    example: "Address=192.0.2.50/24",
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
    value: "[PROVIDER:]FILE",
    example: "AddressHook=move-ip.sh, or AddressHook=hetzner:cloud.env (also digitalocean: and aws:)",
    isForPlacement: true,
    meaning:
      "With Address=: has the hosting provider route the address to this machine before the unit starts. FILE is in the unit " +
      "file's directory, and is stored as a secret. With a PROVIDER (hetzner, digitalocean or aws), it has the credentials. " +
      "Otherwise it is a script, which runs as root with the address as its argument, and has 60 s to succeed.",
    read(ctx) {
      const addressHook = readAddressHook(ctx);
      return {
        addressHook,
        files: impliedFile(addressHook?.file, "secret"),
      };
    },
  },
];

export const hooks: OptionHooks = {
  options,
  partsOf: ({ flotilla }) => flotilla.addresses.map(({ ip }) => addressUnitName(ip)),
  isPart: (name) => addressOfUnit(name) !== undefined,
};
