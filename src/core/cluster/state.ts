// All members keep the same record of the cluster: its units, machines and placements. This file has the types of that
// record, to which the features add fields, and its serialization. Only the commands in apply.ts change it.
//
// Field names are stored in snapshots, so they cannot be renamed. docs/internals/architecture.md explains the unusual
// ones.

import { hooksOf } from "../feature.ts";
import { expectFormat, type Formats, formats, releasedFormat } from "../format.ts";
import { defaultLease, type LeaseParameters } from "../lease/bound.ts";
import type { FenceDevice } from "../lease/fence-device.ts";
import { type Attachment, isSameFiles } from "../unit/attachment.ts";
import type { MemberKeys, TokenRecord } from "./credentials.ts";
import type { ClusterEvent } from "./events.ts";
import type { Failure, Rest } from "./failures.ts";
import type { Hold, Maintenance } from "./leases.ts";
import type { HistoryEntry } from "./placement-history.ts";
import type { UnitRequests } from "./unit-requests.ts";

/** fleet's desired states: only known to the cluster, installed on a machine, and running there. */
export type Desired = "inactive" | "loaded" | "launched";

export interface UnitRecord {
  readonly name: string;
  readonly text: string;
  /** SHA1 as fleet computes it. */
  readonly hash: string;
  /** The attached files, if any. */
  readonly files?: readonly Attachment[];
  /** Changes whenever `files` changes. */
  readonly filesVersion?: number;
  readonly desired: Desired;
  /** Changes whenever the unit must be started or restarted. It is used for global units, which have no placement. */
  readonly generation: number;
  /** The last stop, restart and start that an operator has asked for. */
  readonly requests?: UnitRequests;
  /** The requirements whose stop through fleet's API has stopped this unit. It returns with them. */
  readonly stoppedWith?: readonly string[];
  /** A unit names it as a handler, and it was stopped before it had finished. `apply` takes it for an application. */
  readonly isInterrupted?: true;
  /** For a job: when its last definition that had completed was replaced, in milliseconds since the epoch. */
  readonly completedUntil?: number;
  /** It has not run since it was started, because this unit in its After= is down. */
  readonly waitsFor?: string;
}

/** A unit's file and its attached files. */
export type Definition = Pick<UnitRecord, "text" | "hash" | "files">;

/**
 * - `enrolled`: no leader has registered there yet.
 * - `up`: the leader renews its lease.
 * - `draining`: it is shutting down, and its units are moving away.
 * - `suspect`: its lease is no longer renewed.
 * - `lost`: its lease has provably expired, or it is powered off. Units that are still placed there may be running.
 */
export type MachineStatus = "enrolled" | "up" | "draining" | "suspect" | "lost";

/** How to reach a machine, and the facts that were collected at its enrolment. */
export interface Enrolment {
  /** machine-id(5). */
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly user: string;
  /** The pinned key as `known_hosts` writes it: `ssh-ed25519 AAAA...`. */
  readonly hostKey: string;
  readonly metadata: Readonly<Record<string, string>>;
  /** Whether its guards can stop exclusive units: bash, flock, cgroup.kill. */
  readonly isExclusiveCapable: boolean;
  /** The maximum drift of its clock, in parts per million. A failover waits correspondingly longer. */
  readonly clockRatePpm: number;
  /** The name that is shown to users. */
  readonly name?: string;
  /** The machine only hosts a member. It stays drained, and runs no global units either. */
  readonly isWitness?: boolean;
}

/** What the cluster file says about a machine's network. */
export interface MachineNetwork {
  /** Where operators reach the machine, if not at its address in the cluster. */
  readonly publicAddress?: string | undefined;
  /** The subnet of the mesh that the machine has joined. */
  readonly mesh?: string | undefined;
}

export interface MachineRecord extends Enrolment, MachineNetwork {
  /** Metadata from the enrolment. `metadata` is this, overridden by `dynamicMetadata`. */
  readonly enrolledMetadata: Readonly<Record<string, string>>;
  /** Metadata that was set through the API. It stays when the machine is enrolled again. */
  readonly dynamicMetadata: Readonly<Record<string, string>>;
  readonly status: MachineStatus;
  readonly statusReason: string | null;
  /** The last suspicion; null if there was none, or if the machine returned in the same boot. */
  readonly suspected: Suspicion | null;
  /** The boot that a leader last registered in; null before the first time. */
  readonly bootId: string | null;
  /** An operator has asked for the removal, which begins with a drain. */
  readonly isDrainedForRemoval?: true | undefined;
  /** The machine has answered since that request, so the operator has not given up its data. */
  readonly wasReachedInRemoval?: boolean;
  /** The last step of a removal: all remaining units stop, and then the machine is forgotten. */
  readonly isRemoving: boolean;
  /** The cluster that it may be taken from, with an operator's permission (lease.md, rule 9). */
  readonly adoptedFrom: string | null;
  /** The largest parameters that may still be in force there (lease.md, rule 17). */
  readonly leaseInForce: LeaseParameters;
  /** A lease other than the renewed one that may still be in force there. */
  readonly granted: Granted | null;
  /** The long lease of a maintenance or of a small cluster, for as long as it may be in force there. */
  readonly hold?: Hold | undefined;
  /** The fencing device. It contains secrets, so no view, event or message may show it in full. */
  readonly fence: FenceDevice | null;
  /** The device that a leader is about to use, recorded before its use; null once the machine is up again. */
  readonly fencing: string | null;
  /** What the machine reported in its last known boot; null if it has not been asked yet. */
  readonly capacity: Capacity | null;
  /** An operator has drained the machine: it accepts no units, and its units move away. */
  readonly isDrained: boolean;
  /** The moves of the current drain may lose data. */
  readonly acceptsDataLoss?: true | undefined;
  /** How many groups the current drain moves at the same time, if the operator has said so. */
  readonly parallel?: number;
}

interface Suspicion {
  /** When it was recorded, in ms since the epoch. No later renewal was sent, so the bound on lost writes rests on it. */
  readonly at: number;
  /** When the machine fell silent. This estimate may be too early, and only dates the outage. */
  readonly silentSince?: number;
  readonly bootId: string;
  /** An operator has since confirmed that the machine is off. */
  readonly isDead?: true;
}

interface LeftLease extends Pick<MachineRecord, "leaseInForce" | "granted" | "hold"> {
  /** The machine when it was removed, if units may still run there: see `leftBehind`. */
  readonly machine?: MachineRecord;
}

/** The total resources of a machine, all of which units can reserve. */
export interface Capacity {
  readonly memoryBytes: number;
  readonly cpus: number;
}

/** A lease that an earlier leader may have granted, until the machine acknowledges a shorter one. */
export interface Granted {
  /** Its longest term, in milliseconds: that of a planned pause (lease.md, rule 6). */
  readonly termMs: number;
  /** The Raft term in which it was committed. Only an acknowledgement in a later term ends it. */
  readonly epoch: number;
  /** Granted by another cluster, which renews it until our leader registers there. */
  readonly isForeign: boolean;
}

/**
 * The assignment of a unit to a machine. It outlives the unit's record, because the unit may run there until a proof
 * releases it.
 */
export interface Placement {
  readonly unit: string;
  readonly machine: string;
  readonly bootId: string;
  /** Changes with every start. Reports about an older generation are ignored. */
  readonly generation: number;
  /** The placement number, if the unit has restarted since it was placed. Read it with `placementNumberOf`. */
  readonly stay?: number;
  /** An earlier generation whose process, if it is still running, counts as the start of this one. */
  readonly keptStart?: number;
  /** The unit runs under the machine's lease, so the expiry of the lease proves that it has stopped. */
  readonly exclusive: boolean;
  /** FailoverDelay= of an exclusive unit, in seconds. If absent, the cluster's default applies (lease.md, rule 19). */
  readonly delayS?: number;
  /** For a destroyed unit: the units of the same request that must stop before it. */
  readonly stopsAfter?: readonly string[];
  /** Devices that it holds while it is placed, and that no other unit may mount. */
  readonly resources: readonly string[];
  /** Wall-clock time, in milliseconds since the epoch. */
  readonly since: number;
}

/**
 * - `waiting`: the old cluster may still control the machine.
 * - `adopted`: it has been cleaned up, and this cluster controls it.
 * - `dead`: an operator has confirmed that it is off.
 */
export type RestoreStatus = "waiting" | "adopted" | "dead";

/** The cluster whose state was restored to this one (lease.md, rule 9). */
interface Restoration {
  readonly from: string;
  /** When that state was saved, in milliseconds since the epoch. */
  readonly savedAt: number;
  /** The status (`standing`) of every machine of that state, by id. No exclusive unit starts while one is waiting. */
  readonly machines: Readonly<
    Record<string, { readonly standing: RestoreStatus; readonly found: readonly string[] }>
  >;
}

/** The state that Raft replicates. Only `apply` changes it. Observed unit states are kept by the leader instead. */
export interface ClusterState {
  /** A random id, assigned when the cluster is created; empty until then. */
  cluster: string;
  /** The newest format that every member understands. It limits what the log may contain, and only grows. */
  format: number;
  lease: LeaseParameters;
  /** The last generation that was assigned. One counter serves all units, so no number is used twice. */
  generation: number;
  readonly units: Map<string, UnitRecord>;
  readonly machines: Map<string, MachineRecord>;
  readonly placements: Map<string, Placement>;
  /**
   * Unfenced copies: units that may still be running without a lease, by machine. They were released without a proof
   * because they were not exclusive. This matters if one of them becomes exclusive (lease.md, rule 15).
   */
  readonly loose: Map<string, readonly string[]>;
  /** Leases that may still be in force on removed machines, until these are enrolled again (lease.md, rules 6 and 17). */
  readonly leftLeases: Map<string, LeftLease>;
  /** Planned moves: the target machine of each unit, which is preferred when the unit is placed next. */
  readonly moves: Map<string, string>;
  /** Failures since the unit was last requested, newest last, bounded. Only units with a failure policy have entries. */
  readonly failures: Map<string, readonly Failure[]>;
  /** Launched units that have completed or were given up. They are not started until they are requested again. */
  readonly rests: Map<string, Rest>;
  /** The machine where each unit was placed last. */
  readonly homes: Map<string, string>;
  /** The placement history of each unit, newest last, bounded. */
  readonly stays: Map<string, readonly HistoryEntry[]>;
  /** When each timer with Persistent= last elapsed, in milliseconds since the epoch. */
  readonly timers: Map<string, number>;
  /** Newest last, bounded. */
  readonly events: ClusterEvent[];
  /** Answers by idempotency key, newest last, bounded: a repeated command gets its first answer. */
  readonly answers: Map<string, Answer>;
  restored: Restoration | null;
  /** Bearer tokens of the API, by name. */
  readonly tokens: Map<string, TokenRecord>;
  /** The keys that members have presented, by Raft id, newest last. */
  readonly memberKeys: Map<string, readonly MemberKeys[]>;
  /** The keys of removed members, by Raft id. */
  readonly revokedKeys: Map<string, readonly MemberKeys[]>;
  maintenance: Maintenance | null;
}

/** The result of a command: the same on every member. */
export type Answer =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly code: string; readonly message: string };

export const emptyState = (lease: LeaseParameters): ClusterState =>
  Object.assign(
    {
      cluster: "",
      format: formats.max,
      lease,
      generation: 0,
      units: new Map(),
      machines: new Map(),
      placements: new Map(),
      loose: new Map(),
      leftLeases: new Map(),
      moves: new Map(),
      failures: new Map(),
      rests: new Map(),
      homes: new Map(),
      stays: new Map(),
      timers: new Map(),
      events: [],
      answers: new Map(),
      restored: null,
      tokens: new Map(),
      memberKeys: new Map(),
      revokedKeys: new Map(),
      maintenance: null,
    } satisfies Partial<ClusterState>,
    ...hooksOf("state").map((hooks) => hooks.initial?.()),
  );

/** These maps are saved as lists of records, and keyed by the given field. All others are saved as pairs. */
const keyFields: Readonly<Record<string, string>> = {
  units: "name",
  machines: "id",
  placements: "unit",
  tokens: "name",
};

/** Serializes the state. The text begins with the format that is in force. */
export function saveState({ format, ...state }: ClusterState): string {
  const fields = Object.entries(state);
  const maps = fields.flatMap(([name, value]) =>
    value instanceof Map ? [[name, [...(name in keyFields ? value.values() : value)]] as const] : [],
  );

  const plain = fields.filter(([, value]) => !(value instanceof Map));
  return JSON.stringify({ format, ...Object.fromEntries([...plain, ...maps]) });
}

/**
 * Parses the output of `saveState`. It is protected by a checksum, so only its format is validated. Throws
 * "format-unknown".
 */
export function loadState(text: string, { max }: Formats = formats): ClusterState {
  const saved = JSON.parse(text);
  expectFormat(saved.format, "the snapshot", { min: releasedFormat, max });

  const fields = Object.entries(emptyState(defaultLease)).map(([name, empty]) => {
    const value = saved[name] ?? [];
    if (!(empty instanceof Map)) return [name, saved[name] ?? empty];

    const key = keyFields[name];
    return [name, new Map(key ? value.map((row: Record<string, unknown>) => [row[key], row]) : value)];
  });

  return Object.fromEntries(fields);
}

/** The longest lease that may be in force on a machine, unless it has a hold. */
export const longestTermMs = ({
  leaseInForce,
  granted,
}: Pick<MachineRecord, "leaseInForce" | "granted">): number =>
  Math.max(leaseInForce.ttlMs, granted?.termMs ?? 0);

export const isSameDefinition = (one: Definition, other: Definition): boolean =>
  one.text === other.text && isSameFiles(one.files ?? [], other.files ?? []);
