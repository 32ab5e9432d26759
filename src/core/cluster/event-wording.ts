import { describeLocation, describeWrites } from "../../features/datasets/state/datasets.ts";
import { describeStorageProblem } from "../../features/volumes/state/storages.ts";
import { describeProof } from "../lease/proof.ts";
import { formatTimeSpan } from "../unit/time-span.ts";
import type { ClusterEvent, StructuredEvent, WordedEvent } from "./event.ts";
import type { EventFields, EventKind, Occurrence, ReplicaChange } from "./event-kinds.ts";
import { staysOn } from "./placement-history.ts";

export type Wording = { readonly [Kind in EventKind]: (fields: Readonly<EventFields[Kind]>) => string };

/** The sentence of each kind of event. Before you change one, see earlier-wording.ts. */
export const wording: Wording = {
  founded: ({ cluster }) => `cluster ${cluster} created`,
  "hand-over": ({ to, gains }) => `transferring leadership to ${to}, which can reach ${gains.join(", ")}`,
  format: ({ format }) => `storage format ${format} enabled: every member supports it`,
  lease: ({ lease }) => {
    const settings = Object.entries(lease).map(([name, value]) => `${name} ${value}`);
    return `lease set: ${settings.join(", ")}`;
  },
  pause: ({ termMs }) => `leases extended to ${termMs / 1000} s for a planned pause`,
  "maintenance-on": ({ until }) =>
    `maintenance is on until ${new Date(until).toISOString()}: nothing is fenced and nothing fails over`,
  "maintenance-off": ({ isExpired }) =>
    `maintenance is off: ${isExpired ? "its time has expired" : "on request"}`,
  "token-created": ({ name, role }) => `token ${name} created, with role ${role}`,
  "token-revoked": ({ name }) => `token ${name} revoked`,
  "member-revoked": ({ member }) => `the certificate and the SSH key of member ${member} are revoked`,
  restored: (event) =>
    event.step === "begun"
      ? `restored from a snapshot of cluster ${event.from}; machines waiting for adoption: ${event.waiting}`
      : "every machine of the restored cluster is adopted or confirmed dead; exclusive units can start",
  accounted: ({ machine, standing, found }) =>
    `machine ${machine} is ${standing}; found running: ${found.join(", ") || "nothing"}`,

  enrolled: ({ machine, address }) => `machine ${machine} at ${address} enrolled`,
  metadata: ({ machine, key, value }) =>
    `machine ${machine}: metadata ${key}${value === null ? " reset to its enrolled value" : `=${value}`}`,
  adopted: ({ machine, from }) => `machine ${machine} adopted from cluster ${from}`,
  removing: ({ machine }) => `machine ${machine} is being removed`,
  removed: ({ machine, mayRun }) =>
    mayRun.length === 0
      ? `machine ${machine} removed`
      : `machine ${machine} removed; ${mayRun.join(", ")} may still be running there until it reconnects`,
  cleaned: ({ machine }) => `removed machine ${machine} reconnected and was cleaned up`,
  "machine-up": ({ machine, hasRebooted }) =>
    `machine ${machine} is up${hasRebooted ? " after a reboot" : ""}`,
  drained: ({ machine }) => `machine ${machine} is drained: moving its units to other machines`,
  undrained: ({ machine }) => `machine ${machine} accepts units again`,
  draining: ({ machine }) => `machine ${machine} is shutting down`,
  suspect: ({ machine, reason }) => `machine ${machine} is suspect: ${reason}`,
  reached: ({ machine, by }) => `machine ${machine} is suspect, but reachable from ${by.join(", ")}`,
  lost: ({ machine, reason }) => `machine ${machine} is lost: ${reason ?? "no answer"}`,
  "confirmed-dead": ({ machine, operator }) => `${operator} confirmed that machine ${machine} is off`,
  "fence-set": ({ machine, device }) =>
    device === null
      ? `machine ${machine} no longer has a fencing device`
      : `machine ${machine} now uses fencing device ${device}`,
  fencing: ({ machine, device }) => `powering off machine ${machine} with ${device}`,
  "fence-ended": ({ reason }) => reason,
  reboots: ({ machines }) => `rolling reboot started: ${machines.map((id) => `machine ${id}`).join(", ")}`,
  "reboots-stopped": ({ reason }) => `rolling reboot stopped: ${reason ?? "cancelled by an operator"}`,
  "reboot-turn": ({ machine, isLock }) =>
    `draining machine ${machine} for a reboot${isLock ? " at the request of its update agent" : ""}`,
  "reboot-over": ({ machine, outcome }) => `machine ${machine} ${rebootOutcomes[outcome]}`,

  submitted: ({ unit }) => `${unit} submitted`,
  replaced: ({ unit }) => `${unit} replaced`,
  desired: ({ unit, from, to }) =>
    from === to ? `restarting ${unit} on request` : `desired state of ${unit} changed from ${from} to ${to}`,
  destroyed: ({ unit }) => `${unit} destroyed`,
  placed: ({ unit, machine, reason }) => `${unit} placed on machine ${machine}: ${reason}`,
  released: ({ unit, machine, proof }) => `${unit} released from machine ${machine}: ${describeProof(proof)}`,
  moving: ({ unit, machine, to, reason }) => `moving ${unit} from machine ${machine} to ${to}: ${reason}`,
  stays: ({ unit, machine, reason }) => `${staysOn(unit, machine)}${reason}`,
  restarted: ({ unit, reason }) => `restarting ${unit}: ${reason}`,
  healthy: ({ unit, machine }) => `${unit} is healthy again on machine ${machine}`,
  unhealthy: ({ unit, machine, reason }) => `${unit} is unhealthy on machine ${machine}: ${reason}`,
  done: ({ unit }) => `${unit} completed successfully`,
  failed: ({ unit, machine }) => `${unit} failed on machine ${machine}`,
  "given-up": ({ unit, reason }) => `stopped retrying ${unit}: ${reason}`,
  kept: ({ unit, reason }) => `kept the new revision of ${unit}: ${reason}`,
  "went-back": ({ unit, reason }) => `rolled back ${unit} to its previous revision: ${reason}`,
  "rollout-started": (event) => `${nameRollout(event)} started`,
  "rollout-completed": (event) => `${nameRollout(event)} completed`,
  "rollout-failed": (event) => `${nameRollout(event)} failed: ${event.reason}`,
  "rollout-reverting": (event) => `reverting the ${nameRollout(event)}: ${event.reason}`,

  "backup-good": ({ unit, by }) => `backup of ${unit} by ${by} succeeded again`,
  "backup-failed": (event) => `${nameBackup(event)} failed; see flotillactl journal ${event.by}`,
  "backup-late": ({ unit, maxAgeMs }) =>
    `backup of ${unit} is overdue: no successful backup in the last ${formatTimeSpan(maxAgeMs)}`,
  "backup-unproven": ({ unit, reason }) => `verification of the backup of ${unit} failed: ${reason}`,
  "backup-proven": ({ unit }) => `verification of the backup of ${unit} succeeded again`,
  "data-restored": (event) =>
    `${started(event)} from its latest snapshot${event.missingMs === 0 ? ", with no data loss" : describeLoss(event)}`,
  "data-stale": (event) => `${started(event)} with old data: its latest data is on ${nameHost(event)}`,
  "data-left": (event) =>
    event.directories === null
      ? `${started(event)} without its data: its latest data is on ${nameHost(event)}`
      : `${started(event)} without its data in ${event.directories.join(", ")}: that data was left behind on ${nameHost(event)}`,
  "data-waiting": ({ reason }) => reason,
  "data-loss-accepted": ({ unit, latest }) =>
    `data loss accepted: ${unit} may start without its latest data, which is ${describeLocation(latest)}`,
  "data-forgotten": (event) =>
    "template" in event
      ? `the replica set ${event.template} was forgotten; its files stay on the machines`
      : `dataset of ${event.unit} forgotten; its latest data was ${describeLocation(event.latest)}`,
  "data-rewound": (event) =>
    "template" in event
      ? `${event.template} was restored from a backup, which lacks later writes; ${keptAside}`
      : `${event.unit} was restored from snapshot ${event.snapshot} on request, without later writes; ${locateRewound(event)}`,
  "copy-place": ({ unit, machine, failed }) =>
    `${unit} now replicates to machine ${machine}${describeFailedStandby(failed)}`,
  "copy-away": ({ unit, machine }) =>
    `replication of ${unit} is interrupted: its standby, machine ${machine}, is lost`,

  electing: ({ template, reason }) => `electing a primary for ${template}: ${reason}`,
  "primary-forced": ({ unit }) =>
    `${unit} becomes primary although acknowledged writes may be missing; ${keptAside}`,
  promoted: describePromotion,
  "failed-over": describePromotion,
  "standby-joined": ({ unit }) => `${unit} has caught up and can take over`,
  "standby-replaced": ({ unit, machine, isNewDisk }) =>
    isNewDisk
      ? `${unit} has a new disk on machine ${machine}`
      : `${unit} has lost writes, and cannot take over until it has caught up`,
  "standby-rebuilding": ({ unit, method }) => {
    const kept = method === "replace" ? "; its previous data is kept with the suffix .before-TIMESTAMP" : "";
    return `${method === "rewind" ? "rewinding" : "cloning"} ${unit} from the primary${kept}`;
  },

  volume: (event) => {
    const { volume, unit, machine, problem } = event;
    const why = problem === null ? "" : `: ${problem.code}: ${problem.message}`;
    if (event.step === "unit")
      return `volume ${volume}: ${unit} is ${event.state} on machine ${machine}${why}`;
    if (event.step === "detaching")
      return `volume ${volume} is unused: machine ${event.by} is detaching it from ${machine}`;
    if (problem !== null) return `volume ${volume} could not be detached${why}`;
    return `volume ${volume} detached from machine ${machine} by machine ${event.by}`;
  },
  "volume-released": ({ volume, owner, operator }) =>
    `${operator} confirmed that ${owner}, the owner of volume ${volume}, is dead`,
  copies: (event) => {
    if ("problem" in event)
      return `volume ${event.volume}: replica state is unknown: ${event.problem.code}: ${event.problem.message}`;
    const change = event.replica ? `${describeReplica(event.replica)}: ` : "";
    return `volume ${event.volume}: ${change}${event.inSync} of ${event.total} replicas in sync`;
  },
  storage: (event) =>
    "problem" in event
      ? describeStorageProblem(event.problem)
      : `${event.path} is the same directory on ${event.hosts.join(", ")}`,
};

const sentenceOf = <Kind extends EventKind>(event: Occurrence<Kind>, words: Wording): string =>
  words[event.kind](event);

/** An event for people. One that was stored with a sentence keeps it. */
export const worded = (event: ClusterEvent): WordedEvent =>
  "message" in event ? event : withWording(event, wording);

/** Replaces the fields of an event with its sentence. */
export function withWording(event: StructuredEvent, words: Wording): WordedEvent {
  const { index, at, kind, unit, machine } = event;
  const subject = { ...(unit !== undefined && { unit }), ...(machine !== undefined && { machine }) };
  return { index, at, kind, message: sentenceOf(event, words), ...subject };
}

const rebootOutcomes = {
  rebooted: "has rebooted",
  released: "released the reboot slot without rebooting",
  stopped: "lost the reboot slot",
  cancelled: "lost the reboot slot: cancelled by an operator",
};

const keptAside = "the other instances keep their previous data with the suffix .before-TIMESTAMP";

const nameRollout = ({ unit, isRestart }: EventFields["rollout-started"]): string =>
  `${isRestart ? "rolling restart" : "rollout"} of ${unit}`;

export const nameBackup = ({ unit, standby }: EventFields["backup-failed"]): string =>
  standby === null ? `the backup of ${unit}` : `replication of ${unit} to machine ${standby}`;

export const nameHost = ({ latest }: EventFields["data-stale"]): string =>
  `machine ${latest.machine} (${latest.address})`;

const started = ({ unit, machine }: { unit: string; machine: string }): string =>
  `${unit} started on machine ${machine}`;

export function describeLoss({ machine, missingMs, latest }: EventFields["data-restored"]): string {
  const lacks = `, which lacks ${describeWrites(missingMs ?? Number.POSITIVE_INFINITY)}`;
  if (latest === null) return missingMs === null ? "" : lacks;
  if (latest.machine === machine) return `${lacks}; its directory was missing or outdated`;
  return `${lacks}; the missing writes are ${describeLocation(latest)}`;
}

export const locateRewound = ({
  directory,
  machine,
}: {
  directory: string | null;
  machine: string;
}): string =>
  `the missing writes are in the latest ${directory ?? "DIRECTORY"}.before-* on machine ${machine}`;

export const describeFailedStandby = (failed: string | null): string =>
  failed === null ? "" : `: replication to machine ${failed} keeps failing`;

function describePromotion({ unit, machine, reason }: EventFields["promoted"]): string {
  return `promoted ${unit} on machine ${machine} to primary: ${reason}`;
}

function describeReplica(replica: ReplicaChange): string {
  const { name } = replica;
  switch (replica.change) {
    case "added":
      return `a replica was added on ${name}`;
    case "removed":
      return `the replica on ${name} was removed`;
    case "offline":
      return `the replica on ${name} is offline`;
    case "rebuilding":
      return `the replica on ${name} is rebuilding${replica.left?.amount ? `, ${replica.left.amount} ${replica.left.unit} left` : ""}`;
    case "in-sync":
      return `the replica on ${name} is in sync again after ${formatTimeSpan(replica.afterMs)}`;
  }
}
