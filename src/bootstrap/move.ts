// The operator may boot the machines' disks at other addresses, and list those in cluster.toml. Such a machine looks exactly like a
// copy whose original still runs (lease.md, rule 33). This file finds the machines that have moved, looks for their originals, and lets
// members that have lost each other form a quorum again. enrolment.ts gives the cluster the new addresses. Start at `findMove`.

import { isIP } from "node:net";
import { type Client, hasLeader } from "../api/client/client.ts";
import { isOutOfContact, type SoughtMachine, warnIfUnclear } from "../core/absence/workstation.ts";
import { nameOfAddress } from "../core/cluster/machine-names.ts";
import { sudoFiles } from "../core/machine/files/files.ts";
import { formatAddress } from "../core/raft/address.ts";
import { nameOf } from "../core/raft/identity.ts";
import { FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { clientOf } from "./authority.ts";
import { type ClusterFile, type ListedMachine, operatorAddress } from "./cluster-file.ts";
import { readBootIdAt } from "./login.ts";
import { dataDirectory, memberCertificateFile, movedMembersFile } from "./member-files.ts";
import { findFormerEndpoints } from "./mesh/mesh.ts";
import { controlService, runShell } from "./operations.ts";
import { readCertificates } from "./renewal.ts";
import { isRescue, membersWithData, readNewestState } from "./rescue.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import {
  type ClusterPass,
  carryOut,
  listMembers,
  type Move,
  type Pass,
  planForCluster,
  planForMachines,
  type Step,
  task,
} from "./step.ts";
import { membersAmong, type TargetMachine } from "./survey.ts";

/** A machine as the cluster has stored it. */
interface StoredMachine extends SoughtMachine {
  readonly bootId: string | null;
}

interface MovedMachine extends TargetMachine {
  readonly former: StoredMachine;
  /** Where its original would be: the former address, or in a mesh the former public one. */
  readonly from: string;
  /** False if it still runs the boot that the cluster knows. */
  readonly mayBeCopy: boolean;
}

/** What the cluster knows. Only a leader can tell the last two. */
interface Knowledge {
  readonly machines: readonly StoredMachine[];
  /** The IDs of the machines that obey the leader. */
  readonly ready?: readonly string[];
  /** The IDs of the machines that it has lost, and that have no exclusive unit. */
  readonly released?: readonly string[];
}

type Admitted = Omit<Pass, "move">;

/**
 * Reports the machines whose originals answer. Rejects with "move-refused" if most members are such copies, and with "not-confirmed".
 * Nothing is changed before this has returned.
 */
export async function findMove(pass: Admitted, targets: readonly TargetMachine[]): Promise<Move> {
  const hasMesh = pass.file.mesh !== undefined;
  const isInUse = pass.quorum.kind === "exists" || isRescue(pass);
  const endpoints = isInUse ? await findFormerEndpoints(pass, targets) : new Map<string, string>();

  const current = pass.quorum.kind === "exists" ? await askLeader(pass, targets) : undefined;
  const known = current ?? { machines: await readStoredMachines(pass, targets, endpoints.size > 0) };

  const { moved, copies } = await findMoved(pass, targets, known, endpoints);
  if (copies.length > 0 && takesQuorum(pass, targets, [...moved, ...copies])) throw secondCluster();

  // The members that have stayed would keep a copy out until its original's lease has ended. Without them, no lease proves anything:
  // the originals may have a quorum of their own, in a network that this host does not reach.
  const isWhole = takesQuorum(pass, targets, moved);
  const doubtful = moved.filter(
    ({ mayBeCopy, former }) => mayBeCopy && (isWhole || !known.released?.includes(former.id)),
  );

  let answer: Promise<void> | undefined;
  const confirm = (): Promise<void> => (answer ??= confirmOriginalsOff(pass, doubtful));

  // In a mesh, the leader takes a copy for its original as soon as the peers admit it. Elsewhere the enrolment waits for the lease, and
  // asks if that is not enough. This also protects a cluster of one machine, whose scripts may answer with `machine confirm-dead`.
  const isConfirmed = isWhole && known.machines.length > 1;
  if (isConfirmed || hasMesh) await confirm();

  return {
    machines: moved.map(({ machine }) => machine),
    isConfirmed,
    needsReunion: isWhole && !current && pass.quorum.kind === "exists" && !hasMesh,
    confirm,
  };
}

/**
 * A rescue cannot be undone, and takes the state directory from the originals, so its survivors are examined first. Rejects like
 * `findMove`. Returns the run that does not ask again.
 */
export async function expectNoCopies<One extends Run>(
  run: One,
  targets: readonly TargetMachine[],
): Promise<One> {
  const survivors = membersWithData(run, targets);
  if (survivors.length === 0) return run;

  const machines = [...(await readNewestState(survivors)).state.machines.values()];
  const endpoints = await findFormerEndpoints(run, targets);
  const { moved } = await findMoved(run, targets, { machines }, endpoints);
  if (withoutFailed(run, targets).length < targets.length) throw secondCluster();

  const doubtful = moved.filter(({ mayBeCopy }) => mayBeCopy);
  await confirmOriginalsOff(run, doubtful);
  return { ...run, vouch: async () => true };
}

const secondCluster = (): FlotillaError =>
  new FlotillaError("move-refused", "nothing was changed, because the members could become a second cluster");

/** Reports the copies, whose originals answer. */
async function findMoved(
  run: Run,
  targets: readonly TargetMachine[],
  known: Knowledge,
  endpoints: ReadonlyMap<string, string>,
): Promise<Record<"moved" | "copies", readonly MovedMachine[]>> {
  const candidates = withoutFailed(run, targets).flatMap((target): MovedMachine[] => {
    const former = findFormer(run, target, known.machines);
    const from = former && findFormerAddress(run, target.machine, former, endpoints);
    if (!former || from === undefined) return [];

    const mayBeCopy = former.bootId !== target.facts.bootId || mayLeadItself(run, target, targets, known);
    return [{ ...target, former, from, mayBeCopy }];
  });

  const moved = (await forEachMachine(run, candidates, (one) => expectOriginalSilent(run, one))).flat();
  return { moved, copies: candidates.filter(({ machine }) => run.report.hasFailed(machine.name)) };
}

/** In a mesh, a copy of the only member reaches itself, and stores its own boot. Another machine that obeys it has admitted it already. */
function mayLeadItself(
  run: Run,
  { machine, facts }: TargetMachine,
  targets: readonly TargetMachine[],
  { ready = [] }: Knowledge,
): boolean {
  const isOnlyMember =
    machine.isMember && membersWithData(run, targets).every((member) => member.machine === machine);

  return run.file.mesh !== undefined && isOnlyMember && ready.every((id) => id === facts.machineId);
}

/** Whether the other members are no majority. One that the same edit adds has no vote yet, and does not count as having stayed. */
function takesQuorum(run: Run, targets: readonly TargetMachine[], moved: readonly TargetMachine[]): boolean {
  const stayed = membersAmong(targets).filter(({ machine }) => !moved.some((one) => one.machine === machine));
  const joining = stayed.length - membersWithData(run, stayed).length;
  const listed = run.file.machines.filter(({ isMember }) => isMember).length;
  const count = membersAmong(moved).length;

  return count > 0 && 2 * count >= listed - joining;
}

/** Undefined if no member answers with a leader. */
async function askLeader(pass: Admitted, targets: readonly TargetMachine[]): Promise<Knowledge | undefined> {
  for (const { machine } of membersAmong(targets).filter(({ survey }) => survey.isActive)) {
    const client = clientOf(pass, pass.credentials, machine);
    try {
      if (await hasLeader(client)) return await readKnowledge(pass, client);
    } catch {
      // A member that has moved may not listen at its new address yet.
      pass.signal.throwIfAborted();
    }
  }

  return undefined;
}

async function readKnowledge({ file }: Run, client: Client): Promise<Knowledge> {
  const { machines } = await client.machines();
  if (file.mesh === undefined) return { machines };

  const ready = machines.filter(({ status }) => status === "ready").map(({ id }) => id);
  const lost = machines.filter(isOutOfContact).map(({ id }) => id);
  const units = lost.length > 0 ? (await client.units()).units : [];
  const holders = units.filter(({ isExclusive }) => isExclusive).map(({ machine }) => machine?.id);

  return { machines, ready, released: lost.filter((id) => !holders.includes(id)) };
}

/** Without a leader, the members' logs have the machines. Reading them is slow, so there must be a sign of a move first. */
async function readStoredMachines(
  pass: Admitted,
  targets: readonly TargetMachine[],
  hasSign: boolean,
): Promise<StoredMachine[]> {
  if (pass.restore) {
    return isRescue(pass) ? [...pass.restore.state.machines.values()] : [];
  }

  const members = membersWithData(pass, membersAmong(targets));
  const signs = [hasSign, ...(await Promise.all(members.map(mayHaveMoved)))];
  return members.length > 0 && signs.includes(true)
    ? [...(await readNewestState(members)).state.machines.values()]
    : [];
}

/** A member's certificate names the addresses that it had at the last bootstrap. */
async function mayHaveMoved(target: TargetMachine): Promise<boolean> {
  const { machine, survey } = target;
  const [certificate] = await readCertificates(target, memberCertificateFile);

  const isNew = (host: string): boolean =>
    certificate !== undefined && !(isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host));

  return survey.hasMovedMembers || isNew(machine.address) || isNew(operatorAddress(machine));
}

/** What the cluster knows of the machine. */
function findFormer(
  { file }: Run,
  { machine, facts, hostKey }: TargetMachine,
  stored: readonly StoredMachine[],
): StoredMachine | undefined {
  const former = stored.find(({ id }) => id === facts.machineId);
  return former && !isAnotherMachine(file, machine, hostKey, former) ? former : undefined;
}

const recordedAddress = (run: Run, { address, publicAddress }: StoredMachine): string | undefined =>
  publicAddress ?? run.savedPublicAddress(address);

/** Undefined if the machine has stayed. In a mesh only the public address can change, and only the peers know where a host name led. */
function findFormerAddress(
  run: Run,
  listed: ListedMachine,
  former: StoredMachine,
  endpoints: ReadonlyMap<string, string>,
): string | undefined {
  if (run.file.mesh === undefined) return former.address === listed.address ? undefined : former.address;

  const recorded = recordedAddress(run, former);
  const changed = recorded === operatorAddress(listed) ? undefined : recorded;
  return changed !== undefined && isIP(changed) ? changed : (endpoints.get(listed.address) ?? changed);
}

/** Servers from one image may share a machine ID. One with another name and another host key was never meant to replace the first. */
function isAnotherMachine(
  file: ClusterFile,
  listed: ListedMachine,
  hostKey: string,
  former: StoredMachine,
): boolean {
  const defaultName = nameOfAddress(former.address);
  const name = former.name ?? defaultName;
  if (name === listed.name) return false;

  return (
    file.machines.some((other) => other.name === name) || (name !== defaultName && former.hostKey !== hostKey)
  );
}

/**
 * Looks for the machine's host key at its former address, from this host and from the machine itself, which may be on the same private
 * network. The result is empty if a machine of a mesh has only gained an address. Rejects with "machine-alive".
 */
async function expectOriginalSilent(run: Run, moved: MovedMachine): Promise<MovedMachine[]> {
  const { machine, connection, facts, from } = moved;
  const hasMesh = run.file.mesh !== undefined;

  // In a mesh without the filter, a copy may have taken its original's place already.
  if (!moved.mayBeCopy && !hasMesh) return [moved];

  run.progress(`looking for ${machine.name} at its former address`);

  const former = hasMesh ? { ...moved.former, publicAddress: from } : moved.former;
  const { port, hostKey } = former;
  const sightings = await run.workstation.lookFor(former);

  const sighting = sightings.find(({ kind }) => kind === "machine");
  if (sighting) {
    const address = sighting.at === former.address ? former.address : (recordedAddress(run, former) ?? from);
    const bootId = await readBootIdAt(run, { ...machine, address, port, hostKey });
    if (bootId !== facts.bootId) throw isCopy(machine, address);

    // The address within the mesh may lead to the new machine, wherever the original is.
    if (hasMesh && address === from) return [];
  }

  warnIfUnclear(run.workstation, former, sightings);

  if (hostKey === undefined) return [moved];

  const scan = shellScript("bootstrap/scripts/scan-host-keys.sh");
  const keys = await runShell(connection, scan, [from, String(port), hostKey.split(" ")[0] ?? ""]);
  if (keys.includes(hostKey)) throw isCopy(machine, from);

  return [moved];
}

const isCopy = (machine: ListedMachine, at: string): FlotillaError =>
  new FlotillaError(
    "machine-alive",
    `${operatorAddress(machine)} is a copy of the machine, which still runs at ${at}`,
    {
      hint: "restore the former address in cluster.toml; to use the copy instead, first switch the original off",
    },
  );

/** Rejects with "not-confirmed". */
async function confirmOriginalsOff(run: Run, doubtful: readonly MovedMachine[]): Promise<void> {
  if (doubtful.length === 0) return;

  const originals = doubtful.map(({ machine, from }) => `${machine.name} at ${from}`).join(", ");
  const risk = "if one still runs, exclusive units will run twice";
  const question = `Nothing answers for ${originals}, but ${risk}. Are they off for good`;

  const ask = async (): Promise<void> => {
    if (await run.vouch(question)) return;

    throw new FlotillaError(
      "not-confirmed",
      `cannot know whether the former machines are off: ${originals}`,
      { hint: `${risk}; power them off for good, and then run: echo off | ${run.commandLine}` },
    );
  };

  await carryOut(run, planForCluster(run, task(`give up ${originals}`, ask)));
}

const raftAddressOf = ({ memberPort: port }: ClusterFile, { address: host }: ListedMachine): string =>
  formatAddress({ host, port });

/**
 * Gives each member the others' addresses, and stops it, because a running member gets its new files only at a restart with a quorum.
 * No lease depends on these members now. Returns the machines as they are then.
 */
export async function reuniteMembers(
  pass: Pass,
  targets: readonly TargetMachine[],
): Promise<readonly TargetMachine[]> {
  if (!pass.move.needsReunion) return targets;

  const { file } = pass;
  const addresses = file.machines
    .filter(({ isMember }) => isMember)
    .map((one) => [one.name, raftAddressOf(file, one)]);
  const text = JSON.stringify(Object.fromEntries(addresses));

  const members = membersWithData(pass, membersAmong(targets));
  const plan = await planForMachines(pass, members, async ({ connection }) => [
    task("stop flotillad, and give it the members' new addresses", async () => {
      await sudoFiles(connection).write([{ path: movedMembersFile, text }]);
      await controlService(connection, "stop");
    }),
  ]);
  await carryOut(pass, plan);

  return withoutFailed(pass, targets).map((target) =>
    members.includes(target)
      ? { ...target, survey: { ...target.survey, isActive: false, hasMovedMembers: true } }
      : target,
  );
}

/** Removes those addresses once the log has them, because they would hide a later change. */
export const endOfReunion: Step<ClusterPass> = {
  async *plan(pass, targets) {
    const holders = targets.filter(({ survey }) => survey.hasMovedMembers);
    if (holders.length === 0) return;

    const isLogCurrent = (await listMembers(pass)).every(({ id, address }) =>
      pass.file.machines.every(
        (listed) => listed.name !== nameOf(id) || raftAddressOf(pass.file, listed) === address,
      ),
    );

    const remove = ({ connection }: TargetMachine) =>
      runShell(connection, 'rm -f "$1"; sync -d "$2"', [movedMembersFile, dataDirectory]);
    if (isLogCurrent) yield { changes: [], apply: () => forEachMachine(pass, holders, remove) };
  },
};
