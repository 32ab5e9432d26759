// With `mesh` in cluster.toml, the machines' addresses belong to a WireGuard network between all of them. Bootstrap builds it before
// anything else, and wg-quick keeps it up without flotillad. This file has its step. The decisions are in
// refusals.ts and plan.ts, and the tests of the network in checks.ts.

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { hasLeader } from "../../api/client/client.ts";
import type { Backup } from "../../core/cluster/snapshot-file.ts";
import { findClusterTraces } from "../../core/machine/probes/probe.ts";
import { runCommand } from "../../core/machine/ssh/exec.ts";
import { hostOf } from "../../core/raft/address.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { isLocalAddress, isPublicAddress } from "../../util/networks.ts";
import { clientOf } from "../authority.ts";
import { operatorAddress } from "../cluster-file.ts";
import { contains, parseFirewall } from "../firewall.ts";
import { orWarn, readFirewall } from "../network.ts";
import { planPackages } from "../packages.ts";
import { forEachMachine, type Run, withoutFailed } from "../run.ts";
import {
  hasPendingChanges,
  mayLoadModules,
  type Pass,
  type Plan,
  planForMachines,
  type Step,
  type Task,
} from "../step.ts";
import type { TargetMachine } from "../survey.ts";
import { adviseOnFirewalls, checkPort, checkSessions, type MeshTarget } from "./checks.ts";
import { formatFiles, MESH_UNIT, type Peer, removalCommands } from "./files.ts";
import { runMeshScript, surveyMesh } from "./machine.ts";
import {
  describeChange,
  formerSources,
  isConnected,
  isSettled,
  judgeFilter,
  keepsFilter,
  losesFilter,
  peersOf,
  wantsFilter,
} from "./plan.ts";
import {
  type Enrolled,
  findFormerPeers,
  judgeCandidate,
  judgeCopy,
  judgeOverlap,
  judgeReuse,
  judgeSetting,
  judgeSnapshot,
} from "./refusals.ts";
import { suggestMesh } from "./suggestion.ts";

/** In the state directory: the addresses of the machines that rescues have removed, one on each line. */
const RESCUED_PEERS = "rescued-peers";

export const meshStep: Step = {
  suggest: suggestMesh,

  async *plan(pass, targets) {
    const subnet = pass.file.mesh;
    if (subnet !== undefined && pass.isFirst) yield* planMesh(pass, targets, subnet);
  },

  // Services that are kept may depend on the mesh's addresses.
  async remove({ file, report }) {
    if (file.mesh !== undefined) {
      report.warn("cluster", {
        message: `the mesh ${file.mesh} stays, with its keys, and still starts at boot`,
        hint: "when no service uses its addresses, run as root on every machine:",
        commands: removalCommands,
      });
    }

    return { changes: [], apply: async () => {} };
  },
};

/** Runs before any change, because the members' certificates follow their addresses. Rejects with "mesh-refused". */
export async function expectSameMesh(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  const members = targets.filter(
    ({ survey }) =>
      survey.logBytes > 0 && (run.isRecovering || survey.identity?.cluster === run.state.cluster),
  );

  const problems = await forEachMachine(run, members, async (target) => {
    const mesh = await orWarn(
      run,
      target,
      "cannot check whether it has a mesh",
      surveyMesh(target.connection),
    );
    return mesh && judgeSetting(run.file.mesh, mesh);
  });

  const problem = problems.find((one) => one !== undefined);
  if (problem) {
    throw new FlotillaError("mesh-refused", `nothing was changed: ${problem.message}`, {
      hint: problem.hint,
    });
  }

  if (run.file.mesh === undefined && run.rotated.has("mesh-keys") && run.rotated.size === 1) {
    run.report.warn("cluster", { message: "the cluster has no mesh, so there are no such keys to rotate" });
  }
}

/** Runs before a restore or a rescue builds the mesh, because a machine's address cannot change afterwards. Throws "mesh-refused". */
export function expectUnusedAddresses(run: Run, targets: readonly TargetMachine[], { state }: Backup): void {
  const problem = judgeSnapshot(run.file, targets, [...state.machines.values()]);
  if (problem) {
    throw new FlotillaError("mesh-refused", problem.message, { hint: problem.hint });
  }
}

/** A new cluster's machines are not changed if one is unfit. Rejects with "mesh-refused", "connections-missing" or "mesh-failed". */
async function* planMesh(run: Pass, targets: readonly TargetMachine[], subnet: string): AsyncGenerator<Plan> {
  const isBlocked = (): boolean =>
    run.quorum.kind === "found" && withoutFailed(run, targets).length < targets.length;

  run.progress("checking the mesh");
  const enrolled = await askCluster(run, targets);
  const removed = [...rescuedPeers(run), ...(enrolled?.leftBehind ?? [])];

  // Without a leader, nothing shows which addresses are free.
  const isUnknown = enrolled === undefined && run.state.founding() === "done";
  const reserved = isUnknown ? run.file.machines.map(({ address }) => address) : removed;

  const fit = (await forEachMachine(run, targets, (target) => admit(run, target, subnet, enrolled))).flat();
  const surveyed = fit.filter((target) => {
    const refusal = judgeReuse(target, fit, reserved, enrolled) ?? judgeCopy(target, fit, enrolled);
    if (refusal) {
      run.report.fail(target.machine.name, refusal);
    }

    return refusal === undefined;
  });

  if (isBlocked()) return;

  const isFilterWanted = wantsFilter(run.file, surveyed, run.state.founding() === "none" && !run.restore);
  if (isFilterWanted === undefined) throw undecidedFilter();

  adviseOnFirewalls(run, surveyed);
  await checkPort(run, surveyed);
  if (isBlocked()) return;

  const newKeys = new Map<MeshTarget, string>();
  yield planForMachines(run, surveyed, (target) => planKey(target, newKeys));
  if (isBlocked()) return;

  const keyed = withoutFailed(run, surveyed).map((target) => ({
    ...target,
    publicKey: target.mesh.publicKey ?? newKeys.get(target) ?? `new key of ${target.machine.name}`,
  }));

  const needed = enrolled?.addresses ?? run.file.machines.map(({ address }) => address);

  const peersIn = (target: MeshTarget): Peer[] =>
    peersOf(target, keyed, [...needed, ...removed], enrolled !== undefined);

  const changes = keyed.flatMap((target) => {
    const peers = peersIn(target);
    const what = describeChange(run.file, target, peers);
    return what === undefined ? [] : [{ ...target, peers, what }];
  });

  yield planChanges(run, changes);

  const joined = withoutFailed(run, keyed);
  const pending = hasPendingChanges(run) ? joined.filter((target) => !isConnected(target, joined)) : [];
  for (const { machine } of pending) {
    run.unconnected.add(machine);
  }

  const hasSessions = await checkSessions(
    run,
    joined.filter((target) => !pending.includes(target)),
  );

  const unfiltered = joined
    .map((target) => ({ ...target, peers: peersIn(target) }))
    .filter(({ mesh, peers }) => !mesh.isFiltered && peers.length > 0);

  if (isFilterWanted) yield planFilters(run, unfiltered);

  const absent = [...new Set(joined.flatMap(peersIn).map(({ address }) => address))].filter(
    (address) => !joined.some((target) => target.address === address),
  );

  const former = absent.filter((address) => removed.includes(address) && !needed.includes(address));
  const missing = absent.filter((address) => !former.includes(address));
  const rotation = run.rotated.has("mesh-keys") && planRotation(run, joined, missing, hasSessions);
  if (rotation) yield rotation;

  noteRescuedPeers(run, rotation ? [] : rescuedPeers(run).filter((address) => absent.includes(address)));
  warnOfFormerPeers(run, rotation ? [] : former);
}

/** Returns undefined if no member has a leader, or none answers. */
async function askCluster(run: Pass, targets: readonly TargetMachine[]): Promise<Enrolled | undefined> {
  const errors = new Map<string, unknown>();
  for (const { machine } of targets.filter(({ machine, survey }) => machine.isMember && survey.isActive)) {
    const client = clientOf(run, run.credentials, machine);
    try {
      if (!(await hasLeader(client))) continue;

      const { members } = await client.call("GET /v1/members");
      const { machines, leftBehind = [], stale } = await client.machines();
      if (!stale) {
        return {
          machines,
          addresses: [
            ...machines.map(({ address }) => address),
            ...members.flatMap((one) => hostOf(one) ?? []),
          ],
          leftBehind: leftBehind.map(({ address }) => address),
        };
      }
    } catch (error) {
      run.signal.throwIfAborted();
      errors.set(machine.name, error);
    }
  }

  for (const [name, error] of errors) {
    run.report.warn(name, {
      message: `cannot ask which machines the cluster has, so the mesh keeps all its peers: ${describeError(error)}`,
    });
  }

  return undefined;
}

/** Surveys a machine. The result is empty if it is unfit; the report then says why. */
async function admit(
  run: Run,
  target: TargetMachine,
  subnet: string,
  enrolled: Enrolled | undefined,
): Promise<MeshTarget[]> {
  const { machine, connection, facts } = target;
  const mesh = await surveyMesh(connection);

  const hasOtherName = mesh.config.cluster !== undefined && mesh.config.cluster !== run.file.name;
  const isForeign = hasOtherName && !run.restore && (await findClusterTraces(connection)).obeys !== null;
  const fault = judgeCandidate(run.file, { machine, machineId: facts.machineId, mesh, isForeign }, enrolled);

  // The subnet of a running cluster cannot change, and a wider route does no harm to the mesh.
  const overlap = judgeOverlap(subnet, mesh);
  const refusal = fault ?? (run.state.founding() === "none" && mesh.configText === "" ? overlap : undefined);
  if (refusal) {
    run.report.fail(machine.name, refusal);
    return [];
  }

  if (overlap) {
    run.report.warn(machine.name, overlap);
  }

  const firewall = await orWarn(run, target, "cannot read the firewall's rules", readFirewall(connection));
  const admitted: MeshTarget = {
    ...target,
    mesh,
    firewall: firewall ?? parseFirewall(""),
    address: machine.address,
    ...(await findEndpoint(target)),
    publicKey: mesh.publicKey ?? "",
  };

  return [admitted];
}

/** The IP address at which the other machines reach this one. Behind NAT, the machine itself does not know it. */
async function findEndpoint({
  machine,
  connection,
}: TargetMachine): Promise<Pick<Peer, "endpoint" | "isBehindNat">> {
  const session = await runCommand(connection, ["printenv", "SSH_CONNECTION"]);
  const [, , reachedAt = ""] = session.stdout.split(" ");

  const endpoint = await resolveEndpoint(operatorAddress(machine), reachedAt);

  // A login over the other IP version, or through a local relay, says nothing about NAT.
  const isComparable = isIP(reachedAt) === isIP(endpoint) && !isLocalAddress(reachedAt);
  return { endpoint, ...(isComparable && { isBehindNat: !contains(endpoint, reachedAt) }) };
}

/** By address in the mesh: the endpoints at which a peer still has a machine that is now elsewhere, as after a change of DNS. */
export async function findFormerEndpoints(
  run: Run,
  targets: readonly TargetMachine[],
): Promise<ReadonlyMap<string, string>> {
  if (run.file.mesh === undefined) return new Map();

  const nodes = await forEachMachine(run, targets, async (target) => ({
    address: target.machine.address,
    mesh: await surveyMesh(target.connection),
    ...(await findEndpoint(target)),
  }));

  const peers = nodes.flatMap((node) => findFormerPeers(node, nodes));
  return new Map(peers.map(({ address, endpoint }) => [address, endpoint]));
}

/** `reachedAt` is the machine's own end of the operator's connection. */
async function resolveEndpoint(host: string, reachedAt: string): Promise<string> {
  if (isIP(host) !== 0 && !isLocalAddress(host)) {
    return host;
  }

  // A name that only the jump host or ssh's configuration knows leaves the machine's own end of the connection.
  const resolved = await lookup(host, { all: true }).catch(() => []);
  const addresses = resolved.map(({ address }) => address).sort((a, b) => isIP(a) - isIP(b));

  const usable = [...addresses, reachedAt].filter(
    (address) => isIP(address) !== 0 && !isLocalAddress(address),
  );

  const endpoint = usable.find(isPublicAddress) ?? usable[0];
  if (endpoint === undefined) {
    throw new FlotillaError("mesh-refused", `the other machines cannot reach the machine at ${host}`, {
      hint: "set public_address to its IP address; if this host cannot reach that, add jump under [ssh]",
    });
  }

  return endpoint;
}

const makeKey = async ({ connection }: TargetMachine): Promise<string> =>
  (await runMeshScript(connection, "make-key")).trim();

/** Plans to install what the mesh needs, and to generate the machine's key unless it has one. */
async function planKey(target: MeshTarget, newKeys: Map<MeshTarget, string>): Promise<Task[]> {
  const { hasTools, hasWireGuard, running, publicKey } = target.mesh;
  const installation = await planPackages(target, [
    ...(hasTools ? [] : ["wireguard-tools"]),
    ...(hasWireGuard || running ? [] : ["wireguard-go"]),
  ]);

  const apply = async (): Promise<string[]> => {
    newKeys.set(target, await makeKey(target));
    return [];
  };

  return publicKey === undefined ? [...installation, { changes: [], apply }] : installation;
}

interface Change extends MeshTarget {
  readonly peers: readonly Peer[];
  readonly what?: string;
}

const planChanges = (run: Run, changes: readonly Change[]): Plan => ({
  changes: changes.flatMap(({ machine, what }) => (what ? { about: machine.name, what } : [])),
  apply: () => applyChanges(run, changes),
});

/**
 * Saves the files first, so that the interfaces change in quick succession. Those with a new key go before the others, which then
 * begin the handshakes: two handshakes that cross would both fail, and be repeated only after 5 s.
 */
async function applyChanges(run: Run, changes: readonly Change[], isAllOrNothing = false): Promise<void> {
  const saved = await forEachMachine(run, changes, async (change) => {
    const { connection, mesh, publicKey, peers } = change;
    const key = mesh.publicKey === publicKey ? "same" : "new";
    const { config, unit } = formatFiles(run.file, change, peers, keepsFilter(run.file, change));

    // The unit names the filter until it is gone, so that the run after an interruption tries again.
    if (losesFilter(run.file, change)) await runMeshScript(connection, "remove-filter");
    await runMeshScript(connection, "write", key, config, unit);
    return change;
  });
  if (isAllOrNothing && saved.length < changes.length) {
    return;
  }

  const activate = async (change: Change): Promise<void> => {
    const former = formerSources(change, change.peers);
    await runMeshScript(change.connection, "activate", ...former).catch((cause: unknown) => {
      throw new FlotillaError("mesh-failed", `cannot start the mesh: ${describeError(cause)}`, {
        hint: `check \`journalctl -u ${MESH_UNIT}\` on the machine, and run bootstrap again`,
      });
    });

    if (change.what) run.report.changed(change.machine.name, change.what);
  };

  // Ctrl-C between the two steps would leave a machine cut off.
  const uninterrupted = { ...run, signal: new AbortController().signal };
  await forEachMachine(
    uninterrupted,
    saved.filter((change) => !isSettled(change)),
    activate,
  );

  await forEachMachine(uninterrupted, saved.filter(isSettled), activate);
}

/** Runs after the test of the sessions, which shows where the peers' packets really come from. */
async function planFilters(run: Run, targets: readonly Change[]): Promise<Plan> {
  const changes = await forEachMachine(run, targets, async (target): Promise<Change[]> => {
    const mesh = await surveyMesh(target.connection, mayLoadModules(run));
    const obstacle = judgeFilter(run.file, { ...target, mesh }, target.peers);
    if (obstacle) {
      // Without the key, nobody has considered the risk.
      run.report[run.file.mesh_filter === undefined ? "fail" : "warn"](target.machine.name, obstacle);
      return [];
    }

    const what = "admit the mesh's peers only from their public addresses";
    return [{ ...target, mesh: { ...mesh, isFiltered: true }, what }];
  });

  return planChanges(run, changes.flat());
}

const undecidedFilter = (): FlotillaError =>
  new FlotillaError(
    "mesh-refused",
    "the mesh has no filter, so a booted copy of a machine would take its place, and its exclusive units could run twice",
    {
      hint: "at the top of cluster.toml, set mesh_filter = true to keep copies out, or mesh_filter = false if the machines' addresses or source ports can change; see docs/guides/mesh.md",
    },
  );

const ROTATION = "replace the key of the mesh";

/** Returns undefined if the rotation is refused. */
export function planRotation(
  run: Run,
  joined: readonly MeshTarget[],
  absent: readonly string[],
  hasSessions: boolean,
): Plan | undefined {
  if (absent.length > 0) {
    run.report.fail("cluster", {
      message: `the mesh's keys were not rotated, because ${absent.join(", ")} would be cut off`,
      hint: "list every machine in cluster.toml and make it reachable, or remove it from the cluster; then repeat this command",
    });
    return undefined;
  }

  // With one member cut off already, the change of another's key could end the quorum.
  if (!hasSessions) {
    run.report.fail("cluster", {
      message:
        "the mesh's keys were not rotated, because a session between two machines is missing or untested",
      hint: "correct the warnings above, and repeat this command",
    });

    return undefined;
  }

  return {
    changes: joined.map(({ machine }) => ({ about: machine.name, what: ROTATION })),
    apply: () => rotateKeys(run, joined),
  };
}

/** Replaces the keys one at a time, so that a failure cuts off at most one machine. */
async function rotateKeys(run: Run, joined: readonly MeshTarget[]): Promise<void> {
  let targets = joined;
  for (const { machine } of joined) {
    run.progress(`${machine.name}: ${ROTATION}`);
    targets = await forEachMachine(run, targets, async (target) => ({
      ...target,
      mesh: await surveyMesh(target.connection),
      publicKey: target.machine === machine ? await makeKey(target) : target.publicKey,
    }));

    if (targets.length === joined.length) {
      const changes = targets.map((target) => ({
        ...target,
        peers: peersOf(target, targets, [], true),
        ...(target.machine === machine && { what: ROTATION }),
      }));

      await applyChanges(run, changes, true);
    }

    if (withoutFailed(run, joined).length < joined.length || !(await checkSessions(run, targets))) {
      throw new FlotillaError("mesh-failed", `the rotation of the mesh's keys stopped at ${machine.name}`, {
        hint: "that machine may be cut off until bootstrap reaches all machines; repeat this command",
      });
    }
  }
}

const rescuedPeers = ({ state }: Run): string[] =>
  state.read(RESCUED_PEERS)?.split("\n").filter(Boolean) ?? [];

function noteRescuedPeers({ state }: Run, addresses: readonly string[]): void {
  if (addresses.length === 0) {
    state.remove(RESCUED_PEERS);
  } else {
    state.write(RESCUED_PEERS, `${[...new Set(addresses)].join("\n")}\n`);
  }
}

function warnOfFormerPeers({ report }: Run, addresses: readonly string[]): void {
  if (addresses.length > 0) {
    report.warn("cluster", {
      message: `the mesh still admits ${addresses.join(", ")}, so that a removed machine stops its services if it returns`,
      hint: "once such a machine is erased, or if it was stolen, run bootstrap with --rotate mesh-keys",
    });
  }
}

/** A lost member that returns gives up its services only when it reaches a survivor, so it must remain a peer. */
export function keepRescuedPeers(run: Run, lost: readonly { readonly address: string }[]): void {
  if (run.file.mesh !== undefined) {
    const addresses = lost.map(({ address }) => address);
    noteRescuedPeers(run, [...rescuedPeers(run), ...addresses]);
    warnOfFormerPeers(run, addresses);
  }
}
