import type { Proof } from "../lease/proof.ts";
import type { StoredTexts } from "./stored-texts.ts";

/** The wording of formats up to 7. Frozen: members of those releases derive the same texts from the same log. */
export const textsBeforeFormat8: StoredTexts = {
  founded: (cluster) => `cluster ${cluster} founded`,
  handOver: (member, machines) => `${member} is to lead: it reaches ${machines}`,
  formatRaised: (format) => `every member understands format ${format}: it is in force`,
  paused: (seconds) => `leases of ${seconds} s are granted for a planned pause`,
  backupRecovered: (unit, by) => `${unit} is saved again, by ${by}`,
  backupFailed: (task, by) => `${task} has failed; flotillactl journal ${by} shows the reason`,
  backupLate: (unit, age) => `${unit} has no good backup of the last ${age}`,
  verificationFailed: (unit, problem) => `the backup of ${unit} failed its verification: ${problem}`,
  verificationRecovered: (unit) => `the backup of ${unit} is good again: it was restored and checked`,
  replicasUnknown: (code, message) => `its copies are not known: ${code}: ${message}`,
  replicasInSync: (count, total) => `${count} of ${total} copies are whole`,
  replicaRemoved: (name, summary) => `it has no copy on ${name} any more: ${summary}`,
  replicaRebuilding: (name, rest) => `the copy on ${name} is rebuilding${rest}`,
  replicaOffline: (name) => `the copy on ${name} is away`,
  replicaAdded: (name) => `there is a copy on ${name}`,
  replicaInSync: (name, duration) => `the copy on ${name} is whole again after ${duration}`,
  moving: (unit, from, to, reason) => `${unit} moves from machine ${from} to ${to}: ${reason}`,
  restarting: (unit, reason) => `${unit} starts again: ${reason}`,
  dataLossAccepted: (unit, location) => `${unit} may start without its newest data, which are ${location}`,
  datasetForgotten: (unit, location) =>
    `the dataset of ${unit} is forgotten; its newest data were ${location}`,
  rewound: (unit, snapshot, where) =>
    `${unit} was restored from snapshot ${snapshot} on request, and lacks later writes; ${where}`,
  standbyReplaced: (unit, machine, failed) =>
    `${unit} is copied to machine ${machine} from now on: replication to machine ${failed} keeps failing`,
  completedOn: (machine) => `it ended well on machine ${machine}`,
  completed: (unit) => `${unit} is done`,
  givenUp: (unit, reason) => `${unit} is given up: ${reason}`,
  metadataReset: (key) => `${key} is as enrolled`,
  adopted: (machine, cluster) => `machine ${machine} is adopted from cluster ${cluster}`,
  mayStillRun: (units) => `; until it is back, ${units} may run on there`,
  drained: () => "is drained: its units move away",
  undrained: () => "takes units again",
  reached: (machine, members) => `machine ${machine} is suspect, and reached by ${members}`,
  fenceSet: (device) => `is fenced by ${device}`,
  fenceRemoved: () => "has no fencing device any more",
  fencing: (machine, device) => `machine ${machine} is being switched off by ${device}`,
  startedOn: (unit, machine, how) => `${unit} runs on machine ${machine} ${how}`,
  fromSnapshot: (loss) => `with its latest snapshot${loss}`,
  previousData: (machine, address) => `those of its last stay are on machine ${machine} (${address})`,
  nothingLost: () => ", which has everything",
  standbyChosen: (unit, machine) => `${unit} is copied to machine ${machine} from now on`,
  standbyLost: (unit, machine) => `the copy of ${unit} is on machine ${machine}, and not renewed now`,
  constraintsChanged: () => "it belongs elsewhere now",
  rebootsStarted: (machines) => `to be rebooted one after the other: ${machines}`,
  cancelled: () => "it was cancelled",
  forUpdater: () => ", as its updater asks",
  rebootPlanned: (machine, by) => `machine ${machine} is to reboot${by}: its units move away`,
  slotReleased: () => "does not reboot now",
  rebootsStopped: (reason) => `no more machines are rebooted: ${reason}`,
  slotLost: () => "has lost the turn to reboot",
  accounted: (machine, standing, units) => `machine ${machine} is ${standing}; found there: ${units}`,
  allAccounted: () => "every machine of the restored state is accounted for: exclusive units start",
  superseded: () => "other contents came before they were known to run",
  storageUnchecked: (path, host) => `${path} on ${host} is not compared yet`,
  storageDiffers: (path, first, second) =>
    `${path} is not the same directory on ${first} and ${second}: mount the shared one on both`,
  storageOverride: (path, mark) => `; if it is right all the same, touch ${path}/${mark} there`,
  storageChanged: (path, host, override) =>
    `${path} on ${host} is not the storage that it was: mount that${override}`,
  revisionKept: (unit, reason) => `${unit} keeps its new contents: ${reason}`,
  rolledBack: (unit, reason) => `${unit} goes back to its former contents: ${reason}`,
  cleaned: (machine) => `machine ${machine}, which was removed, is back and cleaned`,
  ownerDead: (operator, owner, volume) =>
    `${operator} said that ${owner}, which has volume ${volume}, is dead`,
  detaching: (volume, by, owner) =>
    `volume ${volume}: nothing needs it, and machine ${by} detaches it from ${owner}`,
  detachFailed: (volume, code, message) => `volume ${volume}: it is not detached: ${code}: ${message}`,
  detached: (volume, owner, by) => `volume ${volume}: it is detached from machine ${owner}, by machine ${by}`,
  desired: (unit, from, to) => `${unit}: ${from} -> ${to}`,
  proof: describeProof,
};

const anchors = {
  renewal: "the last renewal that was sent",
  suspicion: "the suspicion",
  election: "the election",
};

function describeProof(proof: Proof): string {
  const { machine } = proof;
  switch (proof.kind) {
    case "stopped":
      return `systemd on ${machine} acknowledged the stop`;
    case "new-boot":
      return `${machine} came back under boot ${proof.now} with nothing of it running`;
    case "fence-device":
      return `${proof.device} reported that ${machine} is switched off`;
    case "lease-bound":
      return `the lease of ${machine} is over for certain: ${seconds(proof.waitedMs)} since ${anchors[proof.since]}`;
    case "operator":
      return `${proof.operator} said that ${machine} is down, ${seconds(proof.earlyMs)} before the lease's bound`;
  }
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
