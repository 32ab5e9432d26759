import type { View } from "./view.ts";
import { isWanted, missingPeer } from "./wanted.ts";

/**
 * The template whose instances systemd starts for connections to this socket (Accept=yes), if the cluster has it. Such a
 * template has no placement: its files are wherever the socket is.
 */
export function spawnedBy({ catalog }: View, socket: string): string | undefined {
  return catalog.get(socket)?.triggers.find((name) => catalog.get(name)?.isTemplate);
}

/** The socket on this machine that needs the files of a template. */
export function spawnerOn(view: View, template: string, machine: string): string | undefined {
  const boot = view.state.machines.get(machine)?.bootId;
  return view.catalog.spawners(template).find((socket) => {
    const placement = view.state.placements.get(socket);
    const isHere = placement?.machine === machine && placement.bootId === boot;
    return isHere && isWanted(view, socket) && missingPeer(view, socket) === undefined;
  });
}

/** The templates of all sockets that are placed on a machine. */
export const templatesOn = (view: View, machine: string): string[] => [
  ...new Set([...view.placedOn(machine)].flatMap((unit) => spawnedBy(view, unit) ?? [])),
];
