// A machine may have a public address besides its address in the cluster. This file decides which one this host uses.

import { parseEndpoint } from "../../api/client/endpoint.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { parseDestination } from "./system-ssh.ts";

type Addresses = Pick<MachineView, "address" | "publicAddress">;

/** A machine's record may lack it, so bootstrap also saves it in the context. */
export const publicAddressOf = (options: GlobalOptions, machine: Addresses): string | undefined =>
  machine.publicAddress ?? options.publicAddresses?.[machine.address];

/** Whether the way to the API shows that this host, or that of its tunnel, is on the cluster's own network. */
export function isInside({ endpoint, tunnel }: GlobalOptions, machines: readonly MachineView[]): boolean {
  const jumpHost = tunnel && parseDestination(tunnel).host;
  if (jumpHost && machines.some((one) => [one.name, one.address, one.publicAddress].includes(jumpHost))) {
    return true;
  }

  return endpoint
    .split(",")
    .map((url) => parseEndpoint(url.trim(), {}))
    .some((to) => to.kind !== "https" || machines.some(({ address }) => address === to.host));
}

/** Omits the public addresses for logins from the inside, which a firewall may not admit there. */
export function forLogin(options: GlobalOptions, machines: readonly MachineView[]): readonly MachineView[] {
  if (options.publicAddresses !== undefined || !isInside(options, machines)) {
    return machines;
  }

  return machines.map(({ publicAddress: _, ...machine }) => machine);
}
