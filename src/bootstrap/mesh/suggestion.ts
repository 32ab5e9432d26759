// Decides whether a new cluster gets a mesh, and with which addresses.

import { lookup } from "node:dns/promises";
import { isLocalAddress, isPublicAddress } from "../../util/networks.ts";
import type { Description } from "../init/description.ts";
import type { Draft, DraftMachine } from "../init/draft.ts";
import type { Suggestion } from "../step.ts";
import { addressIn, chooseSubnet, subnetOf } from "../subnet.ts";

/** `subnet` is null without a mesh. `obstacle` then says why the machines cannot have one that they need. */
export interface MeshChoice {
  readonly subnet: string | null;
  readonly obstacle: string | null;
}

export async function findOuterAddress(
  host: string,
  { reachedAt = "" }: Description,
): Promise<string | undefined> {
  // A name may be known only to the jump host.
  const resolved = isPublicAddress(reachedAt) ? [] : await lookup(host, { all: true }).catch(() => []);
  return resolved.map(({ address }) => address).find(isPublicAddress);
}

/** Whether each machine has an outer address of its own, as with one-to-one NAT. */
export const isBehindNat = (machines: readonly DraftMachine[]): boolean =>
  new Set(machines.flatMap(({ outerAddress }) => outerAddress ?? [])).size === machines.length;

function obstacleOn(machine: DraftMachine, inCluster: readonly string[]): string | undefined {
  const { name, host } = machine;
  if (inCluster.includes(name) && machine.meshAddress === undefined) {
    return `${name} is already a member of a cluster without one`;
  }

  if (!machine.hasWireGuard) {
    return `the kernel of ${name} has no WireGuard`;
  }

  if (!machine.hasMeshTools && machine.packageManager === undefined) {
    return `${name} has no wg-quick, and neither apt-get nor dnf`;
  }

  if (machine.addresses.length === 0) {
    return `${name} does not report its addresses (install iproute2)`;
  }

  if (host === "localhost" || isLocalAddress(host)) {
    return `the other machines cannot reach ${name} at ${host}`;
  }

  const { sshListeners, meshAddress, meshRejection } = machine;
  const wouldAnswer = sshListeners.some((address) => ["0.0.0.0", "*", meshAddress].includes(address));
  if (sshListeners.length > 0 && !wouldAnswer) {
    return `sshd on ${name} listens only at ${sshListeners.join(", ")}`;
  }

  if (meshRejection !== undefined) {
    return `on ${name}, ${meshRejection}`;
  }

  return undefined;
}

/**
 * Machines keep the addresses of a mesh that they have, such as one that `uninstall` has left. `inCluster` names the machines that
 * are members already, and `avoided` has further networks that the subnet must not overlap.
 */
export function chooseMesh(
  machines: readonly DraftMachine[],
  inCluster: readonly string[],
  avoided: readonly string[],
): { readonly mesh: MeshChoice; readonly machines: readonly DraftMachine[] } {
  const without = (obstacle: string | null) => ({ mesh: { subnet: null, obstacle }, machines });
  const present = machines.flatMap(({ meshAddress }) => meshAddress ?? []);
  const isNeeded = machines.some(({ address, isIsolated }) => isIsolated || isPublicAddress(address));
  if (!isNeeded && present.length < machines.length) {
    return without(null);
  }

  const obstacle = machines.map((machine) => obstacleOn(machine, inCluster)).find(Boolean);
  if (obstacle !== undefined) {
    return without(obstacle);
  }

  const [former] = present;
  const subnet = former
    ? subnetOf(former)
    : chooseSubnet([...machines.flatMap((one) => one.networks), ...avoided]);
  if (subnet === undefined) {
    return without("the machines' routes leave no subnet for it");
  }

  return { mesh: { subnet, obstacle: null }, machines: withAddresses(machines, subnet) };
}

/** A machine keeps its address in the subnet, unless an earlier machine has the same. The others get the lowest unused ones. */
function withAddresses(machines: readonly DraftMachine[], subnet: string): DraftMachine[] {
  const present = machines.map(({ meshAddress }) => meshAddress);
  const taken = new Set(present);

  return machines.map((machine, index) => {
    const own = machine.meshAddress;
    if (own !== undefined && subnetOf(own) === subnet && present.indexOf(own) === index) {
      return { ...machine, address: own };
    }

    let number = 1;
    while (taken.has(addressIn(subnet, number))) {
      number++;
    }

    const address = addressIn(subnet, number);
    taken.add(address);
    return { ...machine, address };
  });
}

export function suggestMesh({
  mesh: subnet = null,
  meshObstacle: obstacle = null,
  machines,
  avoided = [],
}: Draft): Suggestion {
  return {
    settings: meshSettings(subnet, machines),
    notes:
      subnet || obstacle ? explainMesh({ subnet, obstacle }, machines.length) : offerMesh(machines, avoided),
  };
}

function meshSettings(subnet: string | null, machines: readonly DraftMachine[]): string[] {
  if (!subnet) {
    return [];
  }

  return [
    "",
    "# Bootstrap connects the machines with WireGuard, over UDP port 7400 of each public_address. Their addresses are in this subnet.",
    "# To do without, delete this key and use each public_address as address, before the first bootstrap. See docs/guides/mesh.md.",
    `mesh = "${subnet}"`,
    "",
    "# Keeps a booted snapshot of a machine from taking its place, by admitting each machine only from its public_address.",
    "# Set it to false if an address can change, or if several machines are behind NAT and one of those rewrites source ports.",
    // A mesh that exists may rely on having no filter.
    machines.some(({ meshAddress }) => meshAddress) ? "# mesh_filter = true" : "mesh_filter = true",
  ];
}

/** Nothing shows where later machines will be, so the operator has to decide. */
export function offerMesh(machines: readonly DraftMachine[], avoided: readonly string[]): string[] {
  if (!isBehindNat(machines)) {
    return [];
  }

  const offer = chooseMesh(
    machines.map((machine) => ({ ...machine, isIsolated: true })),
    [],
    avoided,
  );
  const addresses = offer.machines.map(({ name, address }) => `address = "${address}" for ${name}`);

  return [
    `A later machine can join only from the private network of ${machines[0]?.address}, because a running cluster cannot get a mesh`,
    offer.mesh.subnet === null
      ? `A mesh is not possible now either, because ${offer.mesh.obstacle}`
      : `For machines elsewhere, set mesh = "${offer.mesh.subnet}" at the top of cluster.toml and ${addresses.join(", ")}, before the first bootstrap`,
  ];
}

export function explainMesh({ subnet, obstacle }: MeshChoice, machineCount: number): string[] {
  const situation =
    machineCount === 1 ? "The machine has only a public address" : "The machines share no private network";

  if (obstacle !== null) {
    const traffic = machineCount === 1 ? "traffic to later machines" : "their services' traffic";
    return [
      `${situation}, so ${traffic} will not be encrypted; a WireGuard mesh is not possible, because ${obstacle} (see docs/guides/mesh.md)`,
    ];
  }

  if (subnet === null) {
    return [];
  }

  const purpose =
    machineCount === 1
      ? "for the machines that you add later, because a running cluster cannot get one"
      : "that encrypts all traffic between them; allow UDP port 7400 between them in your firewalls";
  return [`${situation}, so bootstrap will build a WireGuard mesh (${subnet}) ${purpose}`];
}
