// Commands record what they did as events, which `flotillactl events` shows. An event is stored as a kind with fields,
// and its sentence is made when somebody reads it. This file has the core's kinds and their sentences. Features add
// their own.

import { hooksOf } from "../feature.ts";
import type { LeaseParameters } from "../lease/bound.ts";
import type { Proof } from "../lease/proof.ts";
import { cancelledMovePrefix, describeProof, type MoveFailure } from "./placement-history.ts";
import type { ClusterState, Desired, RestoreStatus } from "./state.ts";

/** The state keeps at least this many events. */
export const EVENTS_MAX = 1000;

/** An event as it is stored. `worded` adds its message. */
export type ClusterEvent = StructuredEvent | WordedEvent;

interface EventHeader {
  /** The index of the Raft entry that caused it. */
  readonly index: number;
  /** The proposer's wall-clock time, in milliseconds since the epoch. */
  readonly at: number;
  readonly machine?: string;
  readonly unit?: string;
}

/** An event as a handler records it. */
export type StructuredEvent = EventHeader & Occurrence;

/** An event with its message, as users see it. A snapshot may contain events in this form too. */
interface WordedEvent extends EventHeader {
  readonly kind: string;
  readonly message: string;
}

export function record(state: ClusterState, event: ClusterEvent): void {
  const { events } = state;
  events.push(event);
  if (events.length <= EVENTS_MAX) return;

  // The events of one entry are dropped together, because their ids are numbered within the entry.
  const next = events.findIndex(({ index }) => index !== events[0]?.index);
  if (next > 0 && events.length - next >= EVENTS_MAX) events.splice(0, next);
}

// The API shows the fields `unit` and `machine` as the subject of an event.
export type OfUnit = { unit: string };
export type OfMachine = { machine: string };
export type UnitOnMachine = OfUnit & OfMachine;

/** Text from the command. Every member reads the same text in the log, so its wording is no part of the format. */
export type WithReason = { reason: string };

/** When a machine stopped answering, in ms since the epoch. It dates outages, and no proof rests on it. */
export type Silence = { silentSince?: number };

/** When the lease of a unit expired, in ms since the epoch. It too only dates outages. */
export type Fence = { fencedAt?: number };

/** The fields of each kind of event. They are part of the storage format, and must hold no secret. Features extend this. */
export interface EventFields extends CoreEvents {}

interface CoreEvents {
  founded: { cluster: string };
  "hand-over": { to: string; gains: readonly string[] };
  format: { format: number };
  lease: { lease: LeaseParameters };
  pause: { termMs: number };
  "maintenance-on": { until: number };
  "maintenance-off": { isExpired: boolean };
  "token-created": { name: string; role: string };
  "token-revoked": { name: string };
  "member-revoked": { member: string };
  restored: { step: "begun"; from: string; waiting: number } | { step: "completed" };
  /** `standing` is the machine's restore status. */
  accounted: OfMachine & { standing: RestoreStatus; found: readonly string[] };

  enrolled: OfMachine & { address: string };
  metadata: OfMachine & { key: string; value: string | null };
  adopted: OfMachine & { from: string };
  removing: OfMachine;
  removed: OfMachine & { mayRun: readonly string[] };
  cleaned: OfMachine;
  "machine-up": OfMachine & { hasRebooted: boolean };
  drained: OfMachine;
  undrained: OfMachine;
  draining: OfMachine;
  suspect: OfMachine & WithReason & Silence;
  reached: OfMachine & { by: readonly string[] };
  lost: OfMachine & { reason: string | null };
  "confirmed-dead": OfMachine & { operator: string };
  "fence-set": OfMachine & { device: string | null };
  fencing: OfMachine & { device: string };
  "fence-ended": OfMachine & WithReason;

  submitted: OfUnit;
  replaced: OfUnit;
  desired: OfUnit & { from: Desired; to: Desired };
  destroyed: OfUnit;
  placed: UnitOnMachine & WithReason;
  released: UnitOnMachine & { proof: Proof };
  moving: UnitOnMachine & WithReason & { to: string; failure?: MoveFailure };
  /** A planned move was cancelled. */
  stays: UnitOnMachine & WithReason;
  restarted: UnitOnMachine & WithReason & Fence;
  done: UnitOnMachine;
  failed: UnitOnMachine;
  "given-up": UnitOnMachine & WithReason;
  /** A unit that no request has named stops because another one leaves. */
  "also-stopped": UnitOnMachine & WithReason;
}

type EventKind = keyof EventFields;

/** An event's kind with its fields. */
export type Occurrence<Kind extends EventKind = EventKind> = {
  [K in Kind]: { readonly kind: K } & Readonly<EventFields[K]>;
}[Kind];

export type Wording<Kinds extends EventKind = EventKind> = {
  readonly [Kind in Kinds]: (fields: Readonly<EventFields[Kind]>) => string;
};

export const coreWording: Wording<keyof CoreEvents> = {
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

  submitted: ({ unit }) => `${unit} submitted`,
  replaced: ({ unit }) => `${unit} replaced`,
  desired: ({ unit, from, to }) =>
    from === to ? `restarting ${unit} on request` : `desired state of ${unit} changed from ${from} to ${to}`,
  destroyed: ({ unit }) => `${unit} destroyed`,
  placed: ({ unit, machine, reason }) => `${unit} placed on machine ${machine}: ${reason}`,
  released: ({ unit, machine, proof }) => `${unit} released from machine ${machine}: ${describeProof(proof)}`,
  moving: ({ unit, machine, to, reason }) => `moving ${unit} from machine ${machine} to ${to}: ${reason}`,
  stays: ({ unit, machine, reason }) => `${cancelledMovePrefix(unit, machine)}${reason}`,
  restarted: ({ unit, reason }) => `restarting ${unit}: ${reason}`,
  done: ({ unit }) => `${unit} completed successfully`,
  failed: ({ unit, machine }) => `${unit} failed on machine ${machine}`,
  "given-up": ({ unit, reason }) => `stopped retrying ${unit}: ${reason}`,
  "also-stopped": ({ unit, machine, reason }) => `also stopped ${unit} on machine ${machine}: ${reason}`,
};

/** Adds the message to an event. One that was stored with a message keeps it. */
export const worded = (event: ClusterEvent): WordedEvent => ("message" in event ? event : withWording(event));

/** Replaces the fields of an event with its message. */
function withWording(event: StructuredEvent): WordedEvent {
  const { index, at, kind, unit, machine } = event;
  const subject = { ...(unit !== undefined && { unit }), ...(machine !== undefined && { machine }) };
  const wordings = [coreWording, ...hooksOf("state").flatMap((hooks) => hooks.wording ?? [])];
  return { index, at, kind, message: messageOf(event, wordings), ...subject };
}

function messageOf<Kind extends EventKind>(
  event: Occurrence<Kind>,
  wordings: readonly Partial<Wording>[],
): string {
  const words = wordings.find((each) => event.kind in each) as Wording;
  return words[event.kind](event);
}
