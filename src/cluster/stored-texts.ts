import { supports } from "../format.ts";
import { describeProof } from "../lease/proof.ts";
import type { Desired } from "./state.ts";
import { textsBeforeFormat8 } from "./stored-texts-7.ts";

const texts = {
  founded: (cluster: string): string => `cluster ${cluster} created`,
  handOver: (member: string, machines: string): string =>
    `transferring leadership to ${member}, which can reach ${machines}`,
  formatRaised: (format: number): string => `storage format ${format} enabled: every member supports it`,
  paused: (seconds: number): string => `leases extended to ${seconds} s for a planned pause`,
  backupRecovered: (unit: string, by: string): string => `backup of ${unit} by ${by} succeeded again`,
  backupFailed: (task: string, by: string): string => `${task} failed; see flotillactl journal ${by}`,
  backupLate: (unit: string, age: string): string =>
    `backup of ${unit} is overdue: no successful backup in the last ${age}`,
  verificationFailed: (unit: string, problem: string): string =>
    `verification of the backup of ${unit} failed: ${problem}`,
  verificationRecovered: (unit: string): string => `verification of the backup of ${unit} succeeded again`,
  replicasUnknown: (code: string, message: string): string => `replica state is unknown: ${code}: ${message}`,
  replicasInSync: (count: number, total: number): string => `${count} of ${total} replicas in sync`,
  replicaRemoved: (name: string, summary: string): string => `the replica on ${name} was removed: ${summary}`,
  replicaRebuilding: (name: string, rest: string): string => `the replica on ${name} is rebuilding${rest}`,
  replicaOffline: (name: string): string => `the replica on ${name} is offline`,
  replicaAdded: (name: string): string => `a replica was added on ${name}`,
  replicaInSync: (name: string, duration: string): string =>
    `the replica on ${name} is in sync again after ${duration}`,
  moving: (unit: string, from: string, to: string, reason: string): string =>
    `moving ${unit} from machine ${from} to ${to}: ${reason}`,
  restarting: (unit: string, reason: string): string => `restarting ${unit}: ${reason}`,
  dataLossAccepted: (unit: string, location: string): string =>
    `data loss accepted: ${unit} may start without its latest data, which is ${location}`,
  datasetForgotten: (unit: string, location: string): string =>
    `dataset of ${unit} forgotten; its latest data was ${location}`,
  rewound: (unit: string, snapshot: string, where: string): string =>
    `${unit} was restored from snapshot ${snapshot} on request, without later writes; ${where}`,
  standbyReplaced: (unit: string, machine: string, failed: string): string =>
    `${unit} now replicates to machine ${machine}: replication to machine ${failed} keeps failing`,
  completedOn: (machine: string): string => `completed successfully on machine ${machine}`,
  completed: (unit: string): string => `${unit} completed successfully`,
  givenUp: (unit: string, reason: string): string => `stopped retrying ${unit}: ${reason}`,
  metadataReset: (key: string): string => `${key} reset to its enrolled value`,
  adopted: (machine: string, cluster: string): string => `machine ${machine} adopted from cluster ${cluster}`,
  mayStillRun: (units: string): string => `; ${units} may still be running there until it reconnects`,
  drained: (): string => "is drained: moving its units to other machines",
  undrained: (): string => "accepts units again",
  reached: (machine: string, members: string): string =>
    `machine ${machine} is suspect, but reachable from ${members}`,
  fenceSet: (device: string): string => `now uses fencing device ${device}`,
  fenceRemoved: (): string => "no longer has a fencing device",
  fencing: (machine: string, device: string): string => `powering off machine ${machine} with ${device}`,
  startedOn: (unit: string, machine: string, how: string): string =>
    `${unit} started on machine ${machine} ${how}`,
  fromSnapshot: (loss: string): string => `from its latest snapshot${loss}`,
  previousData: (machine: string, address: string): string =>
    `its latest data is on machine ${machine} (${address})`,
  nothingLost: (): string => ", with no data loss",
  standbyChosen: (unit: string, machine: string): string => `${unit} now replicates to machine ${machine}`,
  standbyLost: (unit: string, machine: string): string =>
    `replication of ${unit} is interrupted: its standby, machine ${machine}, is lost`,
  constraintsChanged: (): string => "its placement constraints changed",
  rebootsStarted: (machines: string): string => `rolling reboot started: ${machines}`,
  cancelled: (): string => "cancelled by an operator",
  forUpdater: (): string => " at the request of its update agent",
  rebootPlanned: (machine: string, by: string): string => `draining machine ${machine} for a reboot${by}`,
  slotReleased: (): string => "released the reboot slot without rebooting",
  rebootsStopped: (reason: string): string => `rolling reboot stopped: ${reason}`,
  slotLost: (): string => "lost the reboot slot",
  accounted: (machine: string, standing: string, units: string): string =>
    `machine ${machine} is ${standing}; found running: ${units}`,
  allAccounted: (): string =>
    "every machine of the restored cluster is adopted or confirmed dead; exclusive units can start",
  superseded: (): string => "replaced before it was verified",
  storageUnchecked: (path: string, host: string): string =>
    `${path} on ${host} has not been verified as shared storage yet`,
  storageDiffers: (path: string, first: string, second: string): string =>
    `${path} is not the same directory on ${first} and ${second}: mount the shared storage on both machines`,
  storageOverride: (path: string, mark: string): string =>
    `; if the storage is correct, run touch ${path}/${mark} there`,
  storageChanged: (path: string, host: string, override: string): string =>
    `${path} on ${host} is not the storage that was verified earlier: mount the original storage${override}`,
  revisionKept: (unit: string, reason: string): string => `kept the new revision of ${unit}: ${reason}`,
  rolledBack: (unit: string, reason: string): string =>
    `rolled back ${unit} to its previous revision: ${reason}`,
  cleaned: (machine: string): string => `removed machine ${machine} reconnected and was cleaned up`,
  ownerDead: (operator: string, owner: string, volume: string): string =>
    `${operator} confirmed that ${owner}, the owner of volume ${volume}, is dead`,
  detaching: (volume: string, by: string, owner: string): string =>
    `volume ${volume} is unused: machine ${by} is detaching it from ${owner}`,
  detachFailed: (volume: string, code: string, message: string): string =>
    `volume ${volume} could not be detached: ${code}: ${message}`,
  detached: (volume: string, owner: string, by: string): string =>
    `volume ${volume} detached from machine ${owner} by machine ${by}`,
  desired: (unit: string, from: Desired, to: Desired): string =>
    from === to ? `restarting ${unit} on request` : `desired state of ${unit} changed from ${from} to ${to}`,
  proof: describeProof,
};

export type StoredTexts = typeof texts;

/**
 * The texts that applying the log writes into the state. Members derive them from the log, so an entry from before format 8 must
 * still produce the text that its release recorded. Texts that are the same in all formats are written where they are used.
 */
export const textsOf = (state: { readonly format: number }): StoredTexts =>
  supports(state, "reworded-events") ? texts : textsBeforeFormat8;
