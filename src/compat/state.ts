// Earlier formats store whole sentences in the replicated state. During an upgrade, old and new members must derive the
// same state from the same log. So this file keeps the old wording, which a member uses until the cluster's format is
// raised.

import { type Wording, withWording } from "../core/cluster/events.ts";
import type { StateHooks, StoredTexts } from "../core/cluster/hooks.ts";
import { inForce } from "../core/cluster/replay.ts";
import type { Proof } from "../core/lease/proof.ts";
import { formatTimeSpan } from "../core/unit/values.ts";
import {
  datasetWording,
  describeFailedStandby,
  describeLocation,
  describeLoss,
  locateRewound,
  nameBackup,
  nameHost,
} from "../features/datasets/state/events.ts";
import { describeStorageProblem, type StorageProblem } from "../features/volumes/state/shared-directories.ts";
import { type ReplicaChange, volumeWording } from "../features/volumes/state.ts";

/** The sentences of formats 8 to 10 that differ from the current ones. When you reword an event, keep its released sentence here. */
const beforeFormat11: Partial<Wording> = {};

/** The wording of formats up to 7. */
const beforeFormat8: Partial<Wording> = {
  ...beforeFormat11,
  founded: ({ cluster }) => `cluster ${cluster} founded`,
  "hand-over": ({ to, gains }) => `${to} is to lead: it reaches ${gains.join(", ")}`,
  format: ({ format }) => `every member understands format ${format}: it is in force`,
  pause: ({ termMs }) => `leases of ${termMs / 1000} s are granted for a planned pause`,
  restored: () => "every machine of the restored state is accounted for: exclusive units start",
  accounted: ({ machine, standing, found }) =>
    `machine ${machine} is ${standing}; found there: ${found.join(", ") || "nothing"}`,
  metadata: ({ machine, key, value }) =>
    `machine ${machine}: metadata ${key}${value === null ? " is as enrolled" : `=${value}`}`,
  adopted: ({ machine, from }) => `machine ${machine} is adopted from cluster ${from}`,
  removed: ({ machine, mayRun }) =>
    `machine ${machine} removed${mayRun.length === 0 ? "" : `; until it is back, ${mayRun.join(", ")} may run on there`}`,
  cleaned: ({ machine }) => `machine ${machine}, which was removed, is back and cleaned`,
  drained: ({ machine }) => `machine ${machine} is drained: its units move away`,
  undrained: ({ machine }) => `machine ${machine} takes units again`,
  reached: ({ machine, by }) => `machine ${machine} is suspect, and reached by ${by.join(", ")}`,
  "fence-set": ({ machine, device }) =>
    `machine ${machine} ${device === null ? "has no fencing device any more" : `is fenced by ${device}`}`,
  fencing: ({ machine, device }) => `machine ${machine} is being switched off by ${device}`,
  reboots: ({ machines }) =>
    `to be rebooted one after the other: ${machines.map((id) => `machine ${id}`).join(", ")}`,
  "reboots-stopped": ({ reason }) => `no more machines are rebooted: ${reason ?? "it was cancelled"}`,
  "reboot-turn": ({ machine, isLock }) =>
    `machine ${machine} is to reboot${isLock ? ", as its updater asks" : ""}: its units move away`,
  "reboot-over": ({ machine, outcome }) => `machine ${machine} ${rebootOutcomes[outcome]}`,
  desired: ({ unit, from, to }) => `${unit}: ${from} -> ${to}`,
  released: ({ unit, machine, proof }) => `${unit} released from machine ${machine}: ${describeProof(proof)}`,
  moving: ({ unit, machine, to, reason }) => `${unit} moves from machine ${machine} to ${to}: ${reason}`,
  restarted: ({ unit, reason }) => `${unit} starts again: ${reason}`,
  done: ({ unit }) => `${unit} is done`,
  "given-up": ({ unit, reason }) => `${unit} is given up: ${reason}`,
  kept: ({ unit, reason }) => `${unit} keeps its new contents: ${reason}`,
  "went-back": ({ unit, reason }) => `${unit} goes back to its former contents: ${reason}`,
  "backup-good": ({ unit, by }) => `${unit} is saved again, by ${by}`,
  "backup-failed": (event) =>
    `${nameBackup(event)} has failed; flotillactl journal ${event.by} shows the reason`,
  "backup-late": ({ unit, maxAgeMs }) => `${unit} has no good backup of the last ${formatTimeSpan(maxAgeMs)}`,
  "backup-unproven": ({ unit, reason }) => `the backup of ${unit} failed its verification: ${reason}`,
  "backup-proven": ({ unit }) => `the backup of ${unit} is good again: it was restored and checked`,
  "data-restored": (event) =>
    `${runs(event)} with its latest snapshot${event.missingMs === 0 ? ", which has everything" : describeLoss(event)}`,
  "data-stale": (event) => `${runs(event)} with old data: those of its last stay are on ${nameHost(event)}`,
  "data-left": (event) => `${runs(event)} without its data: those of its last stay are on ${nameHost(event)}`,
  "data-loss-accepted": ({ unit, latest }) =>
    `${unit} may start without its newest data, which are ${describeLocation(latest)}`,
  "data-forgotten": (event) =>
    "template" in event
      ? datasetWording["data-forgotten"](event)
      : `the dataset of ${event.unit} is forgotten; its newest data were ${describeLocation(event.latest)}`,
  "data-rewound": (event) =>
    "template" in event
      ? datasetWording["data-rewound"](event)
      : `${event.unit} was restored from snapshot ${event.snapshot} on request, and lacks later writes; ${locateRewound(event)}`,
  "copy-place": ({ unit, machine, failed }) =>
    `${unit} is copied to machine ${machine} from now on${describeFailedStandby(failed)}`,
  "copy-away": ({ unit, machine }) => `the copy of ${unit} is on machine ${machine}, and not renewed now`,
  volume: (event) => {
    const { volume, machine, problem } = event;
    if (event.step === "unit") return volumeWording.volume(event);
    if (event.step === "detaching") {
      return `volume ${volume}: nothing needs it, and machine ${event.by} detaches it from ${machine}`;
    }

    if (problem !== null) return `volume ${volume}: it is not detached: ${problem.code}: ${problem.message}`;
    return `volume ${volume}: it is detached from machine ${machine}, by machine ${event.by}`;
  },
  "volume-released": ({ volume, owner, operator }) =>
    `${operator} said that ${owner}, which has volume ${volume}, is dead`,
  copies: (event) => {
    if ("problem" in event) {
      return `volume ${event.volume}: its copies are not known: ${event.problem.code}: ${event.problem.message}`;
    }

    const change = event.replica ? `${describeReplica(event.replica)}: ` : "";
    return `volume ${event.volume}: ${change}${event.inSync} of ${event.total} copies are whole`;
  },
  storage: (event) => ("problem" in event ? describeStorage(event.problem) : volumeWording.storage(event)),
};

const rebootOutcomes = {
  rebooted: "has rebooted",
  released: "does not reboot now",
  stopped: "has lost the turn to reboot",
  cancelled: "has lost the turn to reboot: it was cancelled",
};

const runs = ({ unit, machine }: { unit: string; machine: string }): string =>
  `${unit} runs on machine ${machine}`;

function describeReplica(replica: ReplicaChange): string {
  const { name } = replica;
  switch (replica.change) {
    case "added":
      return `there is a copy on ${name}`;
    case "removed":
      return `it has no copy on ${name} any more`;
    case "offline":
      return `the copy on ${name} is away`;
    case "rebuilding":
      return `the copy on ${name} is rebuilding${replica.left?.amount ? `, ${replica.left.amount} ${replica.left.unit} left` : ""}`;
    case "in-sync":
      return `the copy on ${name} is whole again after ${formatTimeSpan(replica.afterMs)}`;
  }
}

function describeStorage(problem: StorageProblem): string {
  const { path, host } = problem;
  if (problem.code === "differs") {
    return `${path} is not the same directory on ${problem.other} and ${host}: mount the shared one on both`;
  }

  if (problem.code !== "changed") return describeStorageProblem(problem);

  const override =
    problem.mark === null ? "" : `; if it is right all the same, touch ${path}/${problem.mark} there`;
  return `${path} on ${host} is not the storage that it was: mount that${override}`;
}

/** The texts in records of formats up to 7. Frozen: members of those releases derive the same texts from the same log. */
const textsBeforeFormat8: Required<StoredTexts> = {
  completedOn: (machine) => `it ended well on machine ${machine}`,
  constraintsChanged: "it belongs elsewhere now",
  cancelled: "it was cancelled",
  superseded: "other contents came before they were known to run",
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

export const hooks: StateHooks = {
  // Before format 11, an event is stored with the sentence that members of earlier releases derive from the same entry.
  storedEvent: (state, event) =>
    inForce(state, "event-fields")
      ? event
      : withWording(event, inForce(state, "reworded-events") ? beforeFormat11 : beforeFormat8),
  storedTexts: (state) => (inForce(state, "reworded-events") ? {} : textsBeforeFormat8),
};
