import { mkdirSync, writeFileSync } from "node:fs";
import { command } from "./command.ts";
import { bridgeOf, namespaceOf, portOf } from "./network.ts";
import { hostNames, JUMP_HOST_NUMBER, type Networks, publicNameOf, type Trait } from "./profile.ts";

// With a profile, the operator has a network namespace, so that firewalls and routes can tell it from the host.

/** Adds the profile's networks to the host's end of the bridge, and attaches the workstation to the public one. */
export function createWorkstation(o: {
  readonly profile: readonly Trait[];
  readonly directory: string;
  readonly number: number;
  readonly networks: Networks;
  readonly machines: number;
}): void {
  const { privatePrefix, publicPrefix, length } = o.networks;
  const [bridge, namespace, port] = [bridgeOf(o.number), namespaceOf(o.number), portOf(`fl${o.number}mw`)];
  const atOnce = o.profile.includes("ipv6") ? ["nodad"] : [];

  for (const prefix of new Set([privatePrefix, publicPrefix])) {
    command("ip", "addr", "replace", `${prefix}1/${length}`, "dev", bridge, ...atOnce);
  }

  command("ip", "netns", "add", namespace);
  command("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", namespace);
  command("ip", "link", "set", port, "master", bridge, "up");

  const ip = (...args: string[]) => command("ip", "-netns", namespace, ...args);
  for (const link of ["lo", "eth0"]) ip("link", "set", link, "up");
  ip("addr", "add", `${publicPrefix}2`, "dev", "eth0", ...atOnce);

  const jumpAddress = `${publicPrefix}${JUMP_HOST_NUMBER}`;
  const hasJumpHost = o.profile.includes("jump");
  ip("route", "add", hasJumpHost ? jumpAddress : `${publicPrefix}0/${length}`, "dev", "eth0");

  // Behind a jump host, the machines' names do not resolve either.
  const names = hasJumpHost ? `${jumpAddress} ${publicNameOf("jump")}\n` : hostNames(o.networks, o.machines);
  writeFileSync(`${o.directory}/hosts`, `127.0.0.1 localhost\n${names}`);

  // ssh takes the home directory from here, and must not use that of whoever runs the tests.
  mkdirSync(`${o.directory}/operator`);
  writeFileSync(`${o.directory}/passwd`, `root:x:0:0::${o.directory}/operator:/bin/sh\n`);
}

/** Put before a command, these words run it on the workstation. */
export const workstationPrefix = (directory: string, number: number): string[] => [
  ...["ip", "netns", "exec", namespaceOf(number)],
  ...[
    "sh",
    "-c",
    'for f in hosts passwd; do mount --bind "$0/$f" "/etc/$f" || exit; done; HOME=$0/operator exec "$@"',
    directory,
  ],
];
