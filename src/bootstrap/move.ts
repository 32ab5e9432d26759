// The operator may boot the machines' disks at other addresses, and list those in cluster.toml. Such a machine looks exactly like a
// copy whose original still runs (lease.md, rule 33). This file finds the machines that have moved, looks for their originals, and lets
// members that have lost each other form a quorum again. enrolment.ts gives the cluster the new addresses. Start at `findMove`.

import { isIP } from "node:net";
import { hasLeader } from "../api/client/client.ts";
import type { SoughtMachine } from "../core/absence/workstation.ts";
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
  /** With the address at which its original would be. */
  readonly former: StoredMachine;
}

type Admitted = Omit<Pass, "move">;

/**
 * Reports the machines whose originals answer. Rejects with "move-refused" if most members are such copies, and with "not-confirmed".
 * Nothing is changed before this has returned.
 */
export async function findMove(pass: Admitted, targets: readonly TargetMachine[]): Promise<Move> {
  const current = pass.quorum.kind === "exists" ? await askLeader(pass, targets) : undefined;
  const stored = current ?? (await readStoredMachines(pass, targets));

  const candidates = targets.flatMap((target) => {
    const former = findFormer(pass, target, stored);
    return former ? [{ ...target, former }] : [];
  });

  const moved = (await forEachMachine(pass, candidates, (one) => expectOriginalSilent(pass, one))).flat();
  const copies = candidates.filter(({ machine }) => pass.report.hasFailed(machine.name));
  if (copies.length > 0 && takesQuorum(pass, targets, [...moved, ...copies])) {
    throw new FlotillaError(
      "move-refused",
      "nothing was changed, because the members could become a second cluster",
    );
  }

  let answer: Promise<void> | undefined;
  const confirm = (): Promise<void> => (answer ??= confirmOriginalsOff(pass, moved));

  // The members that have stayed would keep a copy out until its original's lease has ended. Without them, no lease proves anything:
  // the originals may have a quorum of their own, in a network that this host does not reach.
  const isWhole = takesQuorum(pass, targets, moved);
  if (isWhole) await confirm();

  return {
    machines: moved.map(({ machine }) => machine),
    isConfirmed: isWhole,
    needsReunion: isWhole && !current && pass.quorum.kind === "exists" && pass.file.mesh === undefined,
    confirm,
  };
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
async function askLeader(
  pass: Admitted,
  targets: readonly TargetMachine[],
): Promise<readonly StoredMachine[] | undefined> {
  for (const { machine } of membersAmong(targets).filter(({ survey }) => survey.isActive)) {
    const client = clientOf(pass, pass.credentials, machine);
    try {
      if (await hasLeader(client)) return (await client.machines()).machines;
    } catch {
      // A member that has moved may not listen at its new address yet.
      pass.signal.throwIfAborted();
    }
  }

  return undefined;
}

/** Without a leader, the members' logs have the machines. Reading them is slow, so a member must show a sign of a move first. */
async function readStoredMachines(
  pass: Admitted,
  targets: readonly TargetMachine[],
): Promise<StoredMachine[]> {
  if (pass.restore) {
    return isRescue(pass) ? [...pass.restore.state.machines.values()] : [];
  }

  const members = membersWithData(pass, membersAmong(targets));
  const signs = await Promise.all(members.map(mayHaveMoved));
  return signs.includes(true) ? [...(await readNewestState(members)).state.machines.values()] : [];
}

/** A member's certificate names the addresses that it had at the last bootstrap. */
async function mayHaveMoved(target: TargetMachine): Promise<boolean> {
  const { machine, survey } = target;
  const [certificate] = await readCertificates(target, memberCertificateFile);

  const isNew = (host: string): boolean =>
    certificate !== undefined && !(isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host));

  return survey.hasMovedMembers || isNew(machine.address) || isNew(operatorAddress(machine));
}

/** What the cluster knows of the machine, if that is at another address. In a mesh, only the public address can change. */
function findFormer(
  { file, savedPublicAddress }: Run,
  { machine, facts, hostKey }: TargetMachine,
  stored: readonly StoredMachine[],
): StoredMachine | undefined {
  const former = stored.find(({ id }) => id === facts.machineId);
  if (!former || isAnotherMachine(file, machine, hostKey, former)) return undefined;

  if (file.mesh === undefined) {
    return former.address === machine.address ? undefined : former;
  }

  const address = former.publicAddress ?? savedPublicAddress(former.address);
  return address === undefined || address === operatorAddress(machine) ? undefined : { ...former, address };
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

/** A machine that still runs the boot which the cluster knows is no copy. But in a mesh, a copy of the leader may have stored its own boot. */
const mayBeCopy = ({ file }: Run, { former, facts }: MovedMachine): boolean =>
  file.mesh !== undefined || former.bootId !== facts.bootId;

/**
 * Looks for the machine's host key at its former address, from this host and from the machine itself, which may be on the same private
 * network. The result is empty if a machine of a mesh has only gained an address. Rejects with "machine-alive".
 */
async function expectOriginalSilent(run: Run, moved: MovedMachine): Promise<MovedMachine[]> {
  const { machine, connection, facts, former } = moved;
  if (!mayBeCopy(run, moved)) return [moved];

  run.progress(`looking for ${machine.name} at its former address`);

  const [sighting] = await run.workstation.lookFor(former);
  if (sighting?.kind === "machine") {
    const address = former.publicAddress ?? run.savedPublicAddress(former.address) ?? former.address;
    const bootId = await readBootIdAt(run, {
      ...machine,
      address,
      port: former.port,
      hostKey: former.hostKey,
    });
    if (bootId !== facts.bootId) throw isCopy(machine, address);
    if (run.file.mesh !== undefined) return [];
  }

  if (sighting?.kind === "unclear") {
    run.workstation.warn(
      `cannot tell at ${sighting.at} whether the former ${machine.name} is off: ${sighting.reason}`,
    );
  }

  const scan = shellScript("bootstrap/scripts/scan-host-keys.sh");
  const keys = await runShell(connection, scan, [former.address, String(former.port)]);
  if (former.hostKey !== undefined && keys.includes(former.hostKey)) throw isCopy(machine, former.address);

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
async function confirmOriginalsOff(run: Run, moved: readonly MovedMachine[]): Promise<void> {
  const doubtful = moved.filter((one) => mayBeCopy(run, one));
  if (doubtful.length === 0) return;

  const originals = doubtful.map(({ machine, former }) => `${machine.name} at ${former.address}`).join(", ");
  const risk = "if one still runs, exclusive units will run twice";

  const ask = async (): Promise<void> => {
    if (await run.confirm(`Nothing answers for ${originals}, but ${risk}. Are they off for good`)) return;

    throw new FlotillaError(
      "not-confirmed",
      `cannot know whether the former machines are off: ${originals}`,
      {
        hint: `${risk}; power them off for good, and then repeat this command with --yes`,
      },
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
