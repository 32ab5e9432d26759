// Two services cannot normally use the same port on one machine. They can if each listens on an address of its own.
// This file works out on which addresses a unit listens, and tells the scheduler when a port can be shared.

import type { DecisionHooks } from "../../core/schedule/hooks.ts";
import type { Refuse } from "../../core/schedule/refusal.ts";
import type { View } from "../../core/schedule/view.ts";
import { overlap, portClaim } from "../../core/unit/claim.ts";
import { contextOf, valuesOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import type { NamedPort } from "../../core/unit/values.ts";
import { bindingOptions, parseAddress } from "./options.ts";

const isWildcard = (ip: string): boolean => ip === "0.0.0.0" || ip === "::";
const isLoopback = (ip: string): boolean => ip.startsWith("127.") || ip === "::1";

/** The virtual addresses of a unit's group. */
export const virtualAddressesOf = ({ catalog }: View, unit: string): string[] =>
  catalog.group(unit).flatMap((name) => catalog.get(name)?.flotilla.addresses.map(({ ip }) => ip) ?? []);

interface Mention {
  readonly ip: string;
  readonly port: number | undefined;
}

/** Cached, because every placement asks for each machine. */
const mentions = new WeakMap<Unit, readonly Mention[]>();

/** The addresses in a unit's command or sockets. */
function mentionsIn(unit: Unit): readonly Mention[] {
  const known = mentions.get(unit);
  if (known) return known;

  const ctx = contextOf(unit);
  const found = bindingOptions
    .flatMap(([section, key]) => valuesOf(ctx, section, key))
    .flatMap(({ text }) => [
      ...text.matchAll(/((?<!\d)\d+(?:\.\d+){3}|(?:[\da-f]{0,64}:){2,}[\da-f]*)\]?(?::(\d+))?/gi),
    ])
    .flatMap(([, text = "", port]) => {
      const ip = parseAddress(text)?.ip;
      return ip === undefined ? [] : { ip, port: port === undefined ? undefined : Number(port) };
    });

  mentions.set(unit, found);
  return found;
}

/** The addresses on which a unit opens a port: as published or last observed, or else as its command suggests. Undefined: unknown. */
function bindingOf(view: View, name: string, { port, protocol }: NamedPort): readonly string[] | undefined {
  const virtual = virtualAddressesOf(view, name);
  const isPortable = (ip: string): boolean => virtual.includes(ip) || isWildcard(ip) || isLoopback(ip);
  const unit = view.catalog.get(name);

  const published = (unit?.claims ?? [])
    .filter((claim) => claim.address !== undefined && overlap(claim, portClaim({ port, protocol })))
    .map(({ address }) => address || "::");

  const observed = protocol === "tcp" ? view.listening.get(name)?.get(port) : undefined;
  const known = published.length > 0 ? published : observed;

  // Two units that each listen on the address of their machine would collide on a common one.
  if (known) return known.map((ip) => (isPortable(ip) ? ip : "machine"));
  if (!unit || virtual.length === 0) return undefined;

  const named = mentionsIn(unit).flatMap((one) => ((one.port ?? port) === port ? one.ip : []));
  return named.some((ip) => virtual.includes(ip)) ? named.filter(isPortable) : undefined;
}

function canSharePort(view: View, unit: string, holder: string, port: NamedPort): boolean {
  const bound = bindingOf(view, holder, port);
  if (!bound || bound.some(isWildcard)) return false;

  // A new leader has never seen the units of a lost machine. If this guess is wrong, the start fails, but the holder gets none
  // of the unit's clients.
  const wanted =
    bindingOf(view, unit, port) ?? (bound.some(isLoopback) ? [] : virtualAddressesOf(view, unit));
  return wanted.length > 0 && !wanted.some((ip) => isWildcard(ip) || bound.includes(ip));
}

/** A binding may be a guess, so machines on which the ports are unused come first. */
function preferUnusedPorts(view: View, units: readonly string[], scores: Map<string, number>): void {
  const options = units.flatMap((name) => view.catalog.get(name)?.flotilla ?? []);
  if (options.every(({ addresses }) => addresses.length === 0)) return;

  for (const port of options.flatMap(({ ports }) => ports)) {
    for (const user of view.catalog.claimants(portClaim(port))) {
      const machine = view.homeOf(user);
      if (machine !== undefined && !units.includes(user) && !scores.has(machine)) scores.set(machine, -1);
    }
  }
}

function refuseSecondReservedIp(
  { catalog, placedOn }: View,
  units: readonly string[],
  machine: string,
  refuse: Refuse,
): void {
  const hasReservedIp = (name: string): boolean => {
    const options = catalog.get(name)?.flotilla;
    return options?.addressHook?.provider === "digitalocean" && options.addresses.length > 0;
  };

  const unit = units.find(hasReservedIp);
  const rival = unit && [...units, ...placedOn(machine)].find((name) => name !== unit && hasReservedIp(name));
  if (rival) {
    refuse("Address=", `${unit} and ${rival} each have a Reserved IP, but a Droplet can have only one`);
  }
}

/** The programs that a machine needs for a unit's addresses. A shipped hook looks for its own. */
export function addressProgramsOf({ flotilla: { addresses, addressHook }, attachments }: Unit): string[] {
  if (addresses.length === 0) return [];

  const script = addressHook?.provider
    ? undefined
    : attachments.find(({ name }) => name === addressHook?.file);
  const interpreter = /^#![ \t]*(?:\S*\/env[ \t]+(?=[\w.]+\s))?(\S+)/.exec(script?.text ?? "")?.[1];

  return interpreter ? ["ip", interpreter] : ["ip"];
}

export const hooks: DecisionHooks = {
  impliesExclusive: ({ flotilla }) => flotilla.addresses.length > 0,
  canSharePort,
  checkGroup: refuseSecondReservedIp,
  scoreMachines: preferUnusedPorts,
};
