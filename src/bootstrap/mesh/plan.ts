// Decides, without side effects, which peers each machine of the mesh gets, whether it gets the filter, and what must change on it.
// refusals.ts has decided before which machines may take part.

import type { ClusterFile } from "../cluster-file.ts";
import { contains } from "../firewall.ts";
import type { MachineProblem } from "../verdict.ts";
import { formatFiles, MESH_UNIT, type Peer } from "./files.ts";
import { admitsAnyPort } from "./filter.ts";
import type { Admission, MeshSurvey } from "./machine.ts";

/** A machine that this run configures: what its peers are to know of it, and in `mesh` what it has now. */
export interface MeshNode extends Peer {
  readonly mesh: MeshSurvey;
}

/** Whether the machine's interface has its key already, so that only its peers change. */
export const isSettled = ({ mesh, publicKey }: MeshNode): boolean => mesh.running?.publicKey === publicKey;

/** A peer as the survey lists it for a running interface. */
const asRunning = ({ publicKey, address }: Peer): string => `${publicKey} ${address}/32`;

/** Whether the running interfaces admit the machine without any change, so that a dry run can test its connections. */
export const isConnected = (node: MeshNode, nodes: readonly MeshNode[]): boolean =>
  isSettled(node) &&
  nodes
    .filter((other) => other !== node && isSettled(other))
    .every(({ mesh }) => mesh.running?.peers.includes(asRunning(node)));

/**
 * The peers of a machine are the other machines of this run, and some that the run has not reached:
 *
 * - Those at the addresses in `needed`, such as a worker that is switched off. Any machine's file may supply the key, so that a new
 *   machine also gets that peer.
 * - If the cluster has not answered, all that the machine has now, because nothing shows which of them were removed. These do not spread
 *   to other machines: one that was away during a removal would bring the removed peer back.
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

  // WireGuard gives an address to one key only. The first entry counts, so a reinstalled machine's new key replaces the saved one.
  const peers: Peer[] = [];
  for (const { address, publicKey, endpoint, isBehindNat } of [...nodes, ...absent]) {
    if (!peers.some((peer) => peer.address === address || peer.publicKey === publicKey)) {
      peers.push({ address, publicKey, endpoint, ...(isBehindNat !== undefined && { isBehindNat }) });
    }
  }

  return peers.filter(({ address }) => address !== node.address);
}

/**
 * Whether the mesh is to have the filter, or undefined if its owner has yet to choose. Without the key, a mesh that has the filter keeps
 * it, and a new mesh gets it. One that has worked without it does not, because its machines may rely on being followed to new addresses.
 * The mesh of a single machine is still new, because it has had no link.
 */
export function wantsFilter(
  file: ClusterFile,
  nodes: readonly Pick<MeshNode, "mesh">[],
  isNewCluster: boolean,
): boolean | undefined {
  const isNew = isNewCluster || nodes.every(({ mesh }) => mesh.config.peers.length === 0);
  const hasFilter = nodes.some(({ mesh }) => mesh.isFiltered);

  return file.mesh_filter ?? (isNew || hasFilter ? true : undefined);
}

export const keepsFilter = (file: ClusterFile, { mesh }: MeshNode): boolean =>
  mesh.isFiltered && file.mesh_filter !== false;

export const losesFilter = (file: ClusterFile, { mesh }: MeshNode): boolean =>
  mesh.isFiltered && file.mesh_filter === false;

/**
 * Finds why a machine cannot get the filter now. A link that works is never cut for it, as that of a peer would be which is listed with a
 * floating address, but sends from its own.
 */
export function judgeFilter(
  file: ClusterFile,
  node: MeshNode,
  peers: readonly Peer[],
): MachineProblem | undefined {
  const risk = "the machine cannot keep copies of other machines out of the mesh";
  const otherwise = "to accept that, set mesh_filter = false in cluster.toml";
  if (node.mesh.filter === undefined) {
    return {
      message: `${risk}, because \`ip xfrm policy\` fails`,
      hint: `the kernel needs the module xfrm_user; ${otherwise}`,
    };
  }

  for (const peer of peers) {
    const [source, host = "", port] =
      /^\[?(.*?)\]?:(\d+)$/.exec(node.mesh.sources.get(peer.publicKey) ?? "") ?? [];
    const hasRightPort = Number(port) === file.memberPort || admitsAnyPort(node, peer);

    if (source !== undefined && !(contains(peer.endpoint, host) && hasRightPort)) {
      return {
        message: `${risk}, because ${nameIn(file, peer)} sends from ${source} instead of ${peer.endpoint}, port ${file.memberPort}`,
        hint: `${otherwise}; if the sender is a copy, switch it off; otherwise correct public_address, or make the NAT keep the port; then run bootstrap again`,
      };
    }
  }

  return undefined;
}

/** A machine that has inherited the public address of an absent peer has no policy for that address, or it would block itself. */
const filteredPeers = (node: MeshNode, peers: readonly Peer[]): Peer[] =>
  peers.filter(({ endpoint }) => !contains(node.endpoint, endpoint));

const isAdmissionOf = (node: MeshNode, peer: Peer, { source, isAnyPort }: Admission): boolean =>
  contains(source, peer.endpoint) && isAnyPort === admitsAnyPort(node, peer);

/** The addresses whose policies are outdated, such as that of a removed peer. */
export const formerSources = (node: MeshNode, peers: readonly Peer[]): string[] =>
  (node.mesh.filter?.admitted ?? [])
    .filter((admission) => !filteredPeers(node, peers).some((peer) => isAdmissionOf(node, peer, admission)))
    .map(({ source }) => source);

/** The kernel may have other policies than the unit, as after `ip xfrm policy flush` or an interrupted run. */
function isFilterCurrent(node: MeshNode, peers: readonly Peer[]): boolean {
  const { isBlocking = false, admitted = [] } = node.mesh.filter ?? {};
  const admitsAll = filteredPeers(node, peers).every((peer) =>
    admitted.some((admission) => isAdmissionOf(node, peer, admission)),
  );

  return isBlocking && admitsAll && formerSources(node, peers).length === 0;
}

/** Whether the saved files, the interface and the filter are all as wanted. */
function isCurrent(file: ClusterFile, node: MeshNode, peers: readonly Peer[]): boolean {
  const { mesh } = node;
  const isFiltered = keepsFilter(file, node);
  const { config, unit } = formatFiles(file, node, peers, isFiltered);

  return (
    mesh.configText === config &&
    mesh.unitText === unit &&
    mesh.isEnabled &&
    mesh.running?.publicKey === node.publicKey &&
    mesh.running.port === file.memberPort &&
    mesh.running.peers.toSorted().join() === peers.map(asRunning).sort().join() &&
    (!isFiltered || isFilterCurrent(node, peers))
  );
}

const nameIn = ({ machines }: ClusterFile, { address }: Peer): string =>
  machines.find((machine) => machine.address === address)?.name ?? address;

/** Such as `add m4; remove m2`, or an empty string. */
function describePeerChanges(file: ClusterFile, before: readonly Peer[], after: readonly Peer[]): string {
  const isAmong = (peer: Peer, list: readonly Peer[]): boolean =>
    list.some(({ address }) => address === peer.address);

  const isSame = (peer: Peer): boolean =>
    before.some(({ publicKey, endpoint }) => publicKey === peer.publicKey && endpoint === peer.endpoint);

  const peersByVerb = {
    add: after.filter((peer) => !isAmong(peer, before)),
    update: after.filter((peer) => isAmong(peer, before) && !isSame(peer)),
    remove: before.filter((peer) => !isAmong(peer, after)),
  };

  return Object.entries(peersByVerb)
    .filter(([, peers]) => peers.length > 0)
    .map(([verb, peers]) => `${verb} ${peers.map((peer) => nameIn(file, peer)).join(", ")}`)
    .join("; ");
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

  const peerChanges = describePeerChanges(file, mesh.config.peers, peers);
  const changes = [
    ...(losesFilter(file, node) ? ["admit the mesh's peers from any address"] : []),
    ...(peerChanges ? [`change the mesh's peers: ${peerChanges}`] : []),
  ];
  if (changes.length > 0) {
    return changes.join(", and ");
  }

  if (mesh.running === undefined) {
    return `start ${MESH_UNIT}, because the mesh is down`;
  }

  return isCurrent(file, node, peers) ? undefined : "bring the mesh up to date";
}
