// Decides, without side effects, which machines may join the mesh, which peers each one gets, and what must change on it.

import type { MachineView } from "../../api/contract/machine.ts";
import { type ClusterFile, type ListedMachine, listedPackages } from "../cluster-file.ts";
import { contains } from "../firewall.ts";
import { addressIn, overlaps, PODMAN_DEFAULT_NETWORK, subnetOf } from "../subnet.ts";
import type { MachineProblem } from "../verdict.ts";
import { formatFiles, MESH_UNIT, type Peer, removalCommands } from "./files.ts";
import type { MeshSurvey } from "./machine.ts";

/** The running cluster's view. */
export interface Enrolled {
  readonly machines: readonly Pick<MachineView, "id" | "address" | "status" | "name" | "bootId">[];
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
    const original = enrolled?.machines.find(
      ({ id, address, status }) => address === present && id !== machineId && status === "ready",
    );

    return {
      message: `the machine has the mesh address ${present}, which cannot change to ${machine.address}`,
      hint: original
        ? `${original.name ?? original.id} has that address; if this machine is a copy of it, run as root on the copy:`
        : `set address = "${present}" and public_address = "${machine.publicAddress}"; or, if no cluster uses that address, run as root on the machine:`,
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

  if (!mesh.hasWireGuard && !mesh.running && !listedPackages(file, machine).includes("wireguard-go")) {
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

/** Refuses a new public address for a machine that still runs at its former one. */
export function judgeCopy(
  {
    address,
    endpoint,
    facts,
  }: MeshNode & { readonly facts: { readonly machineId: string; readonly bootId: string } },
  nodes: readonly MeshNode[],
  enrolled: Enrolled | undefined,
): MachineProblem | undefined {
  const isRunningElsewhere = enrolled?.machines.some(
    ({ id, status, bootId }) => id === facts.machineId && status === "ready" && bootId !== facts.bootId,
  );

  const original = nodes
    .flatMap(({ mesh }) => mesh.config.peers)
    .find((peer) => peer.address === address && peer.endpoint !== endpoint);
  if (!isRunningElsewhere || original === undefined) {
    return undefined;
  }

  return {
    message: `${endpoint} is a copy of the machine, which still runs at ${original.endpoint}`,
    hint: "restore the former public_address; to use the copy instead, first switch the original off",
  };
}

/** A restored or rescued cluster begins with the machines of its snapshot, so a new machine cannot enrol at one of their addresses. */
export function judgeSnapshot(
  { mesh: subnet, machines }: ClusterFile,
  targets: readonly { readonly machine: ListedMachine; readonly facts: { readonly machineId: string } }[],
  known: readonly { readonly id: string; readonly address: string }[],
): MachineProblem | undefined {
  const colliding = targets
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

/** Finds why a machine cannot get the filter. A link that works is never cut for it. */
export function judgeFilter(file: ClusterFile, { mesh }: MeshNode): MachineProblem | undefined {
  const risk = "the machine cannot keep copies of other machines out of the mesh";
  if (mesh.filter === undefined) {
    return {
      message: `${risk}, because \`ip xfrm policy\` fails`,
      hint: "the kernel needs the module xfrm_user",
    };
  }

  for (const peer of mesh.config.peers) {
    const [source, host = "", port] =
      /^\[?(.*?)\]?:(\d+)$/.exec(mesh.sources.get(peer.publicKey) ?? "") ?? [];
    if (source !== undefined && !(contains(peer.endpoint, host) && Number(port) === file.memberPort)) {
      return {
        message: `${risk}, because ${nameIn(file, peer)} sends from ${source} instead of ${peer.endpoint}, port ${file.memberPort}`,
        hint: "if that is a copy, switch it off; otherwise correct public_address, or make the NAT keep the port; then run bootstrap again",
      };
    }
  }

  return undefined;
}

/** The addresses that the machine's filter admits, and no longer should. */
export const formerSources = ({ mesh, endpoint: own }: MeshNode, peers: readonly Peer[]): string[] =>
  mesh.filter?.admitted.filter(
    (source) => contains(source, own) || !peers.some(({ endpoint }) => contains(source, endpoint)),
  ) ?? [];

function isFilterCurrent(node: MeshNode, peers: readonly Peer[]): boolean {
  const { isBlocking = false, admitted = [] } = node.mesh.filter ?? {};
  const isAdmitted = ({ endpoint }: Peer): boolean =>
    [node.endpoint, ...admitted].some((source) => contains(source, endpoint));

  return isBlocking && peers.every(isAdmitted) && formerSources(node, peers).length === 0;
}

const nameIn = ({ machines }: ClusterFile, { address }: Peer): string =>
  machines.find((machine) => machine.address === address)?.name ?? address;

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
  const nameOf = (peer: Peer): string => nameIn(file, peer);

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

  if (mesh.running === undefined) {
    return `start ${MESH_UNIT}, because the mesh is down`;
  }

  const { config, unit } = formatFiles(file, node, peers, mesh.isFiltered);
  const wanted = peers.map(({ publicKey, address }) => `${publicKey} ${address}/32`);
  const isCurrent =
    mesh.configText === config &&
    mesh.unitText === unit &&
    (!mesh.isFiltered || isFilterCurrent(node, peers)) &&
    mesh.isEnabled &&
    mesh.running.publicKey === node.publicKey &&
    mesh.running.port === file.memberPort &&
    mesh.running.peers.toSorted().join() === wanted.sort().join();

  return isCurrent ? undefined : "bring the mesh up to date";
}
