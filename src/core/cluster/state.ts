import { hooksOf } from "../feature.ts";
import { expectFormat, type Formats, formats, releasedFormat } from "../format.ts";
import { defaultLease, type LeaseParameters } from "../lease/bound.ts";
import type { FenceDevice } from "../lease/fence-device.ts";
import type { Attachment } from "../unit/attachment.ts";
import type { MemberKeys, TokenRecord } from "./credentials.ts";
import type { ClusterEvent } from "./event-kinds.ts";
import type { Failure, Rest } from "./failures.ts";
import type { Hold, Maintenance } from "./leases.ts";
import type { HistoryEntry } from "./placement-history.ts";

/** fleet's three desired states: known to the cluster · loaded on a machine · running there. */
export type Desired = "inactive" | "loaded" | "launched";

export interface UnitRecord {
  readonly name: string;
  readonly text: string;
  /** SHA1 as fleet computes it. */
  readonly hash: string;
  /** The files that came with it; absent: none. */
  readonly files?: readonly Attachment[];
  /** Changes whenever `files` changes. */
  readonly filesVersion?: number;
  readonly desired: Desired;
  /** Changes whenever the unit has to start (again). It counts for global units, which have no placement. */
  readonly generation: number;
  /** For a job: when its last definition that had completed was replaced, in milliseconds since the epoch. */
  readonly completedUntil?: number;
}

/** A unit's text and its files. */
export type Contents = Pick<UnitRecord, "text" | "hash" | "files">;

/**
 * `draining`: it is shutting down, and its units move away · `suspect`: nobody renews its lease · `lost`: its lease is
 * certainly over.
 */
export type MachineStatus = "enrolled" | "up" | "draining" | "suspect" | "lost";

/** A machine as it is enrolled: how to reach it, and what was found out about it. */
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
  /** How far its clock's rate may be off, in parts per million. A takeover waits accordingly. */
  readonly clockRatePpm: number;
  /** What people call it. */
  readonly name?: string;
}

export interface MachineRecord extends Enrolment {
  /** Metadata from the enrolment; `metadata` is this with `dynamicMetadata` over it. */
  readonly enrolledMetadata: Readonly<Record<string, string>>;
  /** Metadata that was set through the API. It stays when the machine is enrolled again. */
  readonly dynamicMetadata: Readonly<Record<string, string>>;
  readonly status: MachineStatus;
  readonly statusReason: string | null;
  /** Its last suspicion; null: none, or one without cause. */
  readonly suspected: Suspicion | null;
  /** The boot that a leader last registered in; null before the first time. */
  readonly bootId: string | null;
  readonly isRemoving: boolean;
  /** The cluster that it may be taken from, with an operator's permission (lease.md, rule 9). */
  readonly adoptedFrom: string | null;
  /** The largest parameters that may still be in force there (lease.md, rule 17). */
  readonly leaseInForce: LeaseParameters;
  /** A lease beside the renewed one that may still be in force there. */
  readonly granted: Granted | null;
  /** The long lease of a maintenance, for as long as it may be in force there. */
  readonly hold?: Hold | undefined;
  /** The device that can switch it off. It has secrets: no view, event or message shows it whole. */
  readonly fence: FenceDevice | null;
  /** The device that a leader is about to use, recorded before its use; null once the machine is up again. */
  readonly fencing: string | null;
  /** What the machine reported in its last known boot; null: it was not asked yet. */
  readonly capacity: Capacity | null;
  /** An operator drains the machine: nothing new is placed there, and its units move away. */
  readonly isDrained: boolean;
  /** The moves of the current drain may lose data. */
  readonly acceptsDataLoss?: true | undefined;
}

interface Suspicion {
  /** Milliseconds since the epoch, for people. */
  readonly at: number;
  readonly bootId: string;
  /** A person has confirmed since then that the machine is off. */
  readonly isDead?: true;
}

interface LeftLease extends Pick<MachineRecord, "leaseInForce" | "granted" | "hold"> {
  /** The machine when it was removed, if units may still run there: see `leftBehind`. */
  readonly machine?: MachineRecord;
}

/** What units can reserve of a machine: all that it has. */
export interface Capacity {
  readonly memoryBytes: number;
  readonly cpus: number;
}

/** A lease that an earlier leader may have granted, until the machine acknowledges a shorter one. */
export interface Granted {
  /** Its longest term, in milliseconds: that of a planned pause (lease.md, rule 6). */
  readonly termMs: number;
  /** The Raft term in which it was agreed on. Only an acknowledgement in a later term ends it. */
  readonly epoch: number;
  /** Granted by another cluster, which renews it until our leader registers there. */
  readonly isForeign: boolean;
}

/** A unit on a machine. It outlives the unit's record: until a proof releases it, the unit may run there. */
export interface Placement {
  readonly unit: string;
  readonly machine: string;
  readonly bootId: string;
  /** Changes with every start. What a machine reports about an older generation is history. */
  readonly generation: number;
  /** The generation in which it was placed, if it has started again there since: see `placementNumberOf`. */
  readonly stay?: number;
  /** An earlier generation whose start, if it still runs, counts as the start of this one: see `keepStart`. */
  readonly keptStart?: number;
  /** Started under the machine's lease, so that the end of the lease is a proof. */
  readonly exclusive: boolean;
  /** Of an exclusive unit: its FailoverDelay= in seconds; absent: the default of the lease (lease.md, rule 19). */
  readonly delayS?: number;
  /** Of a destroyed unit: the units of the same request that stop before it. */
  readonly stopsAfter?: readonly string[];
  /** Devices that it holds while it is placed, and that no other unit may mount. */
  readonly resources: readonly string[];
  /** Milliseconds since the epoch, for people. */
  readonly since: number;
}

/** `waiting`: it may still obey the old cluster · `adopted`: cleaned, obeys this one · `dead`: confirmed by an operator. */
export type RestoreStatus = "waiting" | "adopted" | "dead";

/** The cluster whose state was restored to this one (lease.md, rule 9). */
interface Restoration {
  readonly from: string;
  /** When that state was saved, in milliseconds since the epoch, for people. */
  readonly savedAt: number;
  /** Every machine of that state, by id. While one of them waits, no exclusive unit is started anywhere. */
  readonly machines: Readonly<
    Record<string, { readonly standing: RestoreStatus; readonly found: readonly string[] }>
  >;
}

/** What the members agree on. Only `apply` changes it. Observed states are not part of it: the leader has them. */
export interface ClusterState {
  /** Random, fixed when the cluster is founded; empty before. */
  cluster: string;
  /** The newest format that every member understands. It limits what the log may contain, and only grows. */
  format: number;
  lease: LeaseParameters;
  generation: number;
  readonly units: Map<string, UnitRecord>;
  readonly machines: Map<string, MachineRecord>;
  readonly placements: Map<string, Placement>;
  /**
   * Units that may still run on a machine without a lease, by machine. They were released without a proof, because they were
   * not exclusive. It matters when one of them becomes exclusive (lease.md, rule 15).
   */
  readonly loose: Map<string, readonly string[]>;
  /** Leases that may still be in force on removed machines, until these are enrolled again (lease.md, rules 6 and 17). */
  readonly leftLeases: Map<string, LeftLease>;
  /** Planned moves: the target machine of each unit, which is preferred when the unit is placed next. */
  readonly moves: Map<string, string>;
  /** Failures since a unit was last asked for, newest last, bounded. Only of units that say what follows from a failure. */
  readonly failures: Map<string, readonly Failure[]>;
  /** Launched units that are not started until somebody asks for them again. */
  readonly rests: Map<string, Rest>;
  /** The machine where each unit was placed last. */
  readonly homes: Map<string, string>;
  /** Where each unit was, newest last, bounded. */
  readonly stays: Map<string, readonly HistoryEntry[]>;
  /** When each timer with Persistent= last elapsed, in milliseconds since the epoch. See timers.ts. */
  readonly timers: Map<string, number>;
  /** Newest last, bounded. */
  readonly events: ClusterEvent[];
  /** Answers by idempotency key, newest last, bounded: a repeated command gets its first answer. */
  readonly answers: Map<string, Answer>;
  restored: Restoration | null;
  /** Bearer tokens of the API, by name. */
  readonly tokens: Map<string, TokenRecord>;
  /** The keys that members have shown, by Raft id, newest last. */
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

/** Maps that are saved as a list of their records, with the field that is the key; all others as pairs. */
const keyFields: Readonly<Record<string, string>> = {
  units: "name",
  machines: "id",
  placements: "unit",
  tokens: "name",
};

/** The whole state as text; it begins with the format that is in force. */
export function saveState({ format, ...state }: ClusterState): string {
  const fields = Object.entries(state);
  const maps = fields.flatMap(([name, value]) =>
    value instanceof Map ? [[name, [...(name in keyFields ? value.values() : value)]] as const] : [],
  );
  const plain = fields.filter(([, value]) => !(value instanceof Map));
  return JSON.stringify({ format, ...Object.fromEntries([...plain, ...maps]) });
}

/**
 * The state that `saveState` wrote. Its bytes are ours and have a checksum, so its shape is trusted once the format fits.
 * Throws "format-unknown".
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
