// Decides, without side effects, which machines may join the mesh, which peers each one gets, and what must change on it.

import type { MachineView } from "../../api/contract/machine.ts";
import type { ClusterFile, ListedMachine } from "../cluster-file.ts";
import { contains } from "../firewall.ts";
import type { MachineProblem } from "../verdict.ts";
import { formatConfig, meshUnitText, type Peer, removalCommands } from "./files.ts";
import type { MeshSurvey } from "./machine.ts";
import { addressIn, overlaps, PODMAN_DEFAULT_NETWORK, subnetOf } from "./subnet.ts";

/** The running cluster's view. */
export interface Enrolled {
  readonly machines: readonly Pick<MachineView, "id" | "address" | "status" | "name">[];
  /** Of its machines and members. */
  readonly addresses: readonly string[];
  /** The addresses of removed machines that it still tries to reach, to stop their units. */
  readonly leftBehind: readonly string[];
}

/** Compares the key `mesh` with the address that a member of the running cluster has. */
export function judgeSetting(
  subnet: string | undefined,
  { memberAddress, config }: MeshSurvey,
): MachineProblem | undefined {
  if (memberAddress === undefined || (subnet !== undefined && contains(subnet, memberAddress))) {
    return undefined;
  }

  if (memberAddress === config.address) {
    return {
      message: `the cluster runs on its mesh, which cannot be ${subnet === undefined ? "removed" : "given another subnet"}`,
      hint: `set mesh = "${subnetOf(memberAddress)}" at the top of cluster.toml again`,
    };
  }

  return subnet === undefined
    ? undefined
    : {
        message: `the cluster runs at addresses such as ${memberAddress}, and only a new cluster can get a mesh`,
        hint: "delete mesh from cluster.toml, and keep the machines' former addresses; see docs/guides/mesh.md",
      };
}

export interface Candidate {
  readonly machine: ListedMachine;
  readonly machineId: string;
  readonly mesh: MeshSurvey;
  /** It is in use by a cluster of another name. */
  readonly isForeign: boolean;
}

/** Finds what keeps a machine out of the mesh. */
export function judgeCandidate(
  file: ClusterFile,
  { machine, machineId, mesh, isForeign }: Candidate,
  enrolled: Enrolled | undefined,
): MachineProblem | undefined {
  if (isForeign) {
    return {
      message: `the machine is in the mesh of cluster ${mesh.config.cluster}`,
      hint: "remove it from that cluster, and then run as root on it:",
      commands: removalCommands,
    };
  }

  const present = mesh.config.address;
  if (present !== undefined && present !== machine.address) {
    return {
      message: `the machine has the mesh address ${present}, which cannot change to ${machine.address}`,
      hint: `set address = "${present}" and public_address = "${machine.publicAddress}"; or, if no cluster uses that address, run as root on the machine:`,
      commands: removalCommands,
    };
  }

  const holder = enrolled?.machines.find(
    ({ id, address, status }) => address === machine.address && id !== machineId && status === "ready",
  );
  if (holder) {
    return {
      message: `the running machine ${holder.name ?? holder.id} has the address ${machine.address}, and would be cut off`,
      hint: "give the new machine another address, or first remove the other with flotillactl machine remove",
    };
  }

  if (
    !mesh.hasWireGuard &&
    !mesh.running &&
    ![...file.packages, ...machine.packages].includes("wireguard-go")
  ) {
    return {
      message: "the kernel has no WireGuard, which the mesh needs",
      hint: 'install another kernel, or add "wireguard-go" to packages in cluster.toml',
    };
  }

  return undefined;
}

/**
 * Refuses the address of an absent machine to another one. The absent one would cease to be a peer, so if it returned, nothing could
 * stop its services. A reinstalled machine has the same endpoint, a moved one the same key, and a rotation drops the former peers.
 */
export function judgeReuse(
  node: MeshNode & { readonly facts: { readonly machineId: string } },
  nodes: readonly MeshNode[],
  reserved: readonly string[],
  enrolled: Enrolled | undefined,
): MachineProblem | undefined {
  const { address, endpoint, publicKey, facts } = node;
  const isHeld = enrolled?.machines.some(
    (other) => other.address === address && other.id !== facts.machineId,
  );
  if (!isHeld && !reserved.includes(address)) {
    return undefined;
  }

  const former = nodes
    .flatMap(({ mesh }) => mesh.config.peers)
    .find((peer) => peer.address === address && peer.endpoint !== endpoint && peer.publicKey !== publicKey);
  if (former === undefined) {
    return undefined;
  }

  return {
    message: `the address ${address} still belongs to the machine at ${former.endpoint}, whose units could run twice if it returned`,
    hint: `set an unused address of the mesh, with public_address = "${endpoint}"; or, once the other machine is removed and erased, run bootstrap with --rotate mesh-keys, and then again without`,
  };
}

/** A restored or rescued cluster begins with the machines of its snapshot, so a new machine cannot enrol at one of their addresses. */
export function judgeSnapshot(
  { mesh: subnet, machines }: ClusterFile,
  sites: readonly { readonly machine: ListedMachine; readonly facts: { readonly machineId: string } }[],
  known: readonly { readonly id: string; readonly address: string }[],
): MachineProblem | undefined {
  const colliding = sites
    .filter(({ machine, facts }) =>
      known.some(({ id, address }) => address === machine.address && id !== facts.machineId),
    )
    .map(({ machine }) => `${machine.name} (${machine.address})`);
  if (subnet === undefined || colliding.length === 0) {
    return undefined;
  }

  const taken = new Set([...known, ...machines].map(({ address }) => address));
  const unused = Array.from({ length: taken.size + colliding.length }, (_, index) =>
    addressIn(subnet, index + 1),
  )
    .filter((address) => !taken.has(address))
    .slice(0, colliding.length);

  return {
    message: `other machines of the former cluster have the mesh addresses of ${colliding.join(", ")}`,
    hint: `in cluster.toml, give each new machine its public_address and an unused address, such as ${unused.join(", ")}; then repeat this command`,
  };
}

export function judgeOverlap(subnet: string, { networks }: MeshSurvey): MachineProblem | undefined {
  const network = [...networks, PODMAN_DEFAULT_NETWORK].find((one) => overlaps(subnet, one));
  if (network === undefined) {
    return undefined;
  }

  return {
    message: `the mesh ${subnet} overlaps ${network}, which the machine routes or Podman uses`,
    hint: "for a new cluster, change mesh and the machines' addresses in cluster.toml; otherwise move that network",
  };
}

/** A machine that this run configures. */
export interface MeshNode extends Peer {
  readonly mesh: MeshSurvey;
}

/** Whether the machine's interface has its key already, so that only its peers change. */
export const isSettled = ({ mesh, publicKey }: MeshNode): boolean => mesh.running?.publicKey === publicKey;

/** Whether the running interfaces admit the machine without any change, so that a dry run can test its connections. */
export const isConnected = (node: MeshNode, nodes: readonly MeshNode[]): boolean =>
  isSettled(node) &&
  nodes
    .filter((other) => other !== node && isSettled(other))
    .every(({ mesh }) => mesh.running?.peers.includes(`${node.publicKey} ${node.address}/32`));

/**
 * The peers of a machine: the other nodes, and the absent machines at the addresses in `needed`. If the cluster has not answered,
 * nothing shows that a peer was removed, so the machine also keeps those that it has.
 */
export function peersOf(
  node: MeshNode,
  nodes: readonly MeshNode[],
  needed: readonly string[],
  hasClusterAnswered: boolean,
): Peer[] {
  const own = node.mesh.config.peers;
  const known = [...own, ...nodes.flatMap(({ mesh }) => mesh.config.peers)];
  const absent = known.filter(
    (peer) => needed.includes(peer.address) || (!hasClusterAnswered && own.includes(peer)),
  );

  // WireGuard gives an address to one key only, so the first entry counts.
  const peers: Peer[] = [];
  for (const { address, publicKey, endpoint } of [...nodes, ...absent]) {
    if (!peers.some((peer) => peer.address === address || peer.publicKey === publicKey)) {
      peers.push({ address, publicKey, endpoint });
    }
  }

  return peers.filter(({ address }) => address !== node.address);
}

/** What must change on a machine, in words; undefined: nothing. */
export function describeChange(
  file: ClusterFile,
  node: MeshNode,
  peers: readonly Peer[],
): string | undefined {
  const { mesh } = node;
  if (mesh.publicKey !== node.publicKey) {
    return `join the mesh as ${node.address}`;
  }

  const before = mesh.config.peers;

  const nameOf = ({ address }: Peer): string =>
    file.machines.find((machine) => machine.address === address)?.name ?? address;

  const isAmong = (peer: Peer, list: readonly Peer[]): boolean =>
    list.some(({ address }) => address === peer.address);

  const isSame = (peer: Peer): boolean =>
    before.some(({ publicKey, endpoint }) => publicKey === peer.publicKey && endpoint === peer.endpoint);

  const differences = Object.entries({
    add: peers.filter((peer) => !isAmong(peer, before)),
    update: peers.filter((peer) => isAmong(peer, before) && !isSame(peer)),
    remove: before.filter((peer) => !isAmong(peer, peers)),
  }).flatMap(([verb, list]) => (list.length > 0 ? `${verb} ${list.map(nameOf).join(", ")}` : []));
  if (differences.length > 0) {
    return `change the mesh's peers: ${differences.join("; ")}`;
  }

  const wanted = peers.map(({ publicKey, address }) => `${publicKey} ${address}/32`);
  const isCurrent =
    mesh.configText === formatConfig(file, node.address, peers) &&
    mesh.unitText === meshUnitText &&
    mesh.isEnabled &&
    mesh.running?.publicKey === node.publicKey &&
    mesh.running.port === file.memberPort &&
    mesh.running.peers.toSorted().join() === wanted.sort().join();

  return isCurrent ? undefined : "bring the mesh up to date";
}
