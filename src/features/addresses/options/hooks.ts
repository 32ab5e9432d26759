import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { type FlotillaOption, hasOption, impliedFile } from "../../../core/unit/option.ts";
import {
  addressOfUnit,
  addressUnitName,
  type FloatingAddress,
  parseAddress,
  readAddresses,
  readAddressHook,
} from "./address.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Addresses that go with it from machine to machine. */
    readonly addresses: readonly FloatingAddress[];
    /** The script that has the provider move the addresses. */
    readonly addressHook: string | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Address",
    rank: 60,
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
    rank: 150,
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
