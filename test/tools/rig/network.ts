import { existsSync, readdirSync } from "node:fs";
import { command, tryCommand } from "./command.ts";

// A rig's links are all named after its number: bridge br-fl17, its far side br-fl17x, machine ports vb-fl17m1 (15 characters at most).

/** The bridge that the host and the machines are on. */
export const bridgeOf = (number: number): string => `br-fl${number}`;

/** The bridge of those who are cut off: carrier stays up, as with a switch that fails. */
export const farBridgeOf = (number: number): string => `br-fl${number}x`;

/** The network namespace of the operator's workstation, which only a rig with a profile has. */
export const namespaceOf = (number: number): string => `fl${number}`;

/** First three octets of the rig's subnet, out of those kept for testing devices (RFC 2544). */
export const subnetOf = (number: number): string => `198.18.${number}`;

const linkNames = (): string[] => readdirSync("/sys/class/net");

/** Whether neither a link nor a route of the host has this number yet. */
export function isNetworkFree(number: number, subnet: string): boolean {
  const isRouted = command("ip", "-4", "route", "show").includes(`${subnet}.0/`);
  return !isRouted && !linkNames().includes(bridgeOf(number));
}

/** Makes both bridges; the host is .1 on the near one. */
export function createBridges(number: number, subnet: string): void {
  const near = bridgeOf(number);

  // Else a bridge takes the lowest address of its ports: when that machine goes, the others lose the host until they ask anew.
  const card = `02:00:00:00:01:${number.toString(16).padStart(2, "0")}`;
  command("ip", "link", "add", near, "address", card, "type", "bridge");
  command("ip", "addr", "add", `${subnet}.1/24`, "dev", near);
  command("ip", "link", "set", near, "up");
  command("ip", "link", "add", farBridgeOf(number), "type", "bridge");
  command("ip", "link", "set", farBridgeOf(number), "up");
}

/** Moves a machine's port to another bridge; without a port (machine off) there is nothing to move. */
export function attachPort(machine: string, bridge: string): void {
  if (linkNames().includes(portOf(machine))) {
    command("ip", "link", "set", portOf(machine), "master", bridge, "up");
  }
}

/** Pulls the cable (networkd in the machine then drops the address) or puts it back. */
export function setCable(machine: string, isPlugged: boolean): void {
  command("ip", "link", "set", portOf(machine), isPlugged ? "up" : "down");
}

/**
 * Lets the machine's frames through in both directions or in one. A port that learns nothing and floods nothing gives
 * it nothing to hear; a locked port takes nothing from an address that it never learned.
 */
export function setWays(machine: string, ways: { readonly hears: boolean; readonly speaks: boolean }): void {
  if (!linkNames().includes(portOf(machine))) return;

  const flood = ways.hears ? "on" : "off";
  const isOpen = ways.hears && ways.speaks;
  const flags = ["flood", flood, "mcast_flood", flood, "bcast_flood", flood];
  const learning = ["locked", ways.speaks ? "off" : "on", "learning", isOpen ? "on" : "off", "fdb_flush"];

  command("ip", "link", "set", "dev", portOf(machine), "type", "bridge_slave", ...flags, ...learning);
}

/** In the network of process `init`: whatever it sends to `address` goes to a card that nobody has. */
export function loseWay(init: number, address: string): void {
  const nobody = ["lladdr", "02:00:00:00:00:01", "nud", "permanent"];
  inNetworkOf(init, "neigh", "replace", address, ...nobody, "dev", "host0");
}

export const findWays = (init: number): void =>
  inNetworkOf(init, "neigh", "flush", "dev", "host0", "nud", "permanent");

function inNetworkOf(init: number, ...argv: string[]): void {
  command("nsenter", "--target", String(init), "--net", "ip", ...argv);
}

/** The host's end of a machine's veth link. */
export const portOf = (machine: string): string => `vb-${machine}`;

/** All links of this rig that exist. */
export function linksOf(number: number): string[] {
  const isOurs = (name: string) =>
    name === bridgeOf(number) || name === farBridgeOf(number) || name.startsWith(portOf(`fl${number}m`));

  return linkNames().filter(isOurs);
}

function removeLink(link: string): void {
  if (!linkNames().includes(link)) return;

  const { status, stderr } = tryCommand("ip", ["link", "del", link]);

  // A veth whose machine just died disappears by itself as well.
  if (status !== 0 && linkNames().includes(link)) throw new Error(`link ${link}: ${stderr.trim()}`);
}

/** Removes the port of a machine that is off; the kernel does so too, a little later. */
export const removePort = (machine: string): void => removeLink(portOf(machine));

/** Removes every link of this rig, and its workstation. */
export function removeLinks(number: number): void {
  linksOf(number).forEach(removeLink);
  if (existsSync(`/run/netns/${namespaceOf(number)}`)) command("ip", "netns", "delete", namespaceOf(number));
}
