import type { DatasetDecisions, DatasetOrders } from "../../features/datasets/state/datasets.ts";
import type { DataOrigin } from "../../features/datasets/state/newest-data.ts";
import type { Boot } from "../../features/maintenance/state/reboots.ts";
import type { ReplicaSetDecisions } from "../../features/replica-sets/state/replica-sets.ts";
import type { RolloutOrders } from "../../features/rollouts/state/rollouts.ts";
import type { CopiesProblem, Copy } from "../../features/volumes/state/copy-report.ts";
import type { StorageRecord } from "../../features/volumes/state/storages.ts";
import type { VolumeProblem } from "../../features/volumes/state/volumes.ts";
import type { LeaseParameters } from "../lease/bound.ts";
import type { FenceDevice } from "../lease/fence-device.ts";
import type { Proof } from "../lease/proof.ts";
import type { Attachment } from "../unit/attachment.ts";
import type { MaintenanceDecisions, MaintenanceOrders } from "./holds.ts";
import type { MemberKeys } from "./member-keys.ts";
import type { Capacity, Desired, Enrolment } from "./state.ts";
import type { TokenRecord } from "./token.ts";

/** What a person may ask for, by kind. */
interface Orders extends DatasetOrders, MaintenanceOrders, RolloutOrders {
  found: { cluster: string; lease: LeaseParameters };
  submit: {
    units: readonly {
      readonly name: string;
      readonly text: string;
      readonly hash: string;
      /** Sorted. Absent: the files stay as they are, and a new unit has none. */
      readonly files?: readonly Attachment[];
      readonly hasDataDelay?: true;
    }[];
    /** For all of them. Absent: unchanged, and `inactive` for new units. */
    desired?: Desired;
    replace: boolean;
    /** Placed units, of these or tied to them, that get a new start. */
    again: readonly string[];
    /** Units that are not global any more. Copies of them may run on every machine. */
    wereGlobal: readonly string[];
    /** Units that run now. They go back to their old contents if they do not start with the new ones. */
    onTrial?: readonly string[];
    /** Services that may leave their newest data behind. */
    lossy?: readonly string[];
  };
  "set-desired": {
    names: readonly string[];
    desired: Desired;
    /** Placed units, of these or tied to them, that get a new start. */
    again: readonly string[];
  };
  destroy: {
    names: readonly string[];
    wereGlobal: readonly string[];
    /** For each placed unit: those of the others that stop before it. Nobody could tell once the records are gone. */
    stopsAfter?: Readonly<Record<string, readonly string[]>>;
  };
  /** Stops placed units where they are, and then places them on `to` if it can still take them. */
  move: {
    to: string;
    /** The units to move, by machine. */
    from: readonly Held[];
    /** Services that may leave their newest data behind. */
    lossy?: readonly string[];
    /** The move continues a failover, because the units cannot start where they are. */
    isFailover?: true;
    reason: string;
  };
  enrol: { machine: Enrolment };
  /** Changes dynamic metadata, all or nothing. */
  "set-metadata": { changes: readonly MetadataChange[] };
  "create-token": { token: Omit<TokenRecord, "createdAt"> };
  "revoke-token": { name: string };
  /** Revokes the certificate and the SSH key of a member. */
  "revoke-member": { member: string };
  "adopt-machine": { machine: string; from: string };
  "remove-machine": { machine: string };
  "set-drained": { machine: string; isDrained: boolean; acceptsDataLoss?: true };
  "set-fence": { machine: string; device: FenceDevice | null };
  /** A person confirms that the machine is off. */
  "confirm-dead": {
    machine: string;
    /** Everything that is placed there. */
    held: readonly Held[];
    operator: string;
    /** How much of the lease's bound was left, in milliseconds. */
    earlyMs: number;
  };
  /** A person confirms that the owner of a volume is dead, if the cluster has no proof of it. */
  "release-volume": {
    volume: string;
    /** As its driver names it. */
    owner: string;
    operator: string;
  };
  "set-lease": { lease: LeaseParameters };
  /** Reboots machines one after the other, in this order. */
  reboot: {
    machines: readonly Boot[];
    /** Units that no other machine takes go down with theirs. */
    mayInterrupt: boolean;
    acceptsDataLoss?: true;
  };
  "cancel-reboots": Record<never, never>;
}

/** One key of a machine's dynamic metadata, with its new value; null removes it. */
export interface MetadataChange {
  readonly machine: string;
  readonly key: string;
  readonly value: string | null;
}

/** Units in one boot of one machine, each with its generation. */
export interface Held {
  readonly machine: string;
  readonly bootId: string;
  readonly units: readonly { readonly unit: string; readonly generation: number }[];
}

/** What the leader decides from what it observes, by kind. */
interface Decisions extends DatasetDecisions, MaintenanceDecisions, ReplicaSetDecisions {
  /** `isLeaving`: the machine is reachable again, but still shutting down. */
  "machine-up": { machine: string; bootId: string; isLeaving?: true };
  drain: { machine: string; bootId: string };
  capacity: { machine: string; bootId: string; capacity: Capacity };
  suspect: { machine: string; reason: string };
  reached: { machine: string; by: readonly string[] };
  "hand-over": {
    to: string;
    /** The machines that the next leader reaches and this one does not. */
    gains: readonly string[];
  };
  fence: { machine: string; bootId: string; device: string };
  "fence-ended": { machine: string; message: string };
  lose: {
    held: Held;
    proof: Proof;
    /** Global units on the machine. They keep running, because only exclusive units end with the lease. */
    globals?: readonly string[];
    /** Other units there wait for their FailoverDelay= or the end of a hold, so the machine stays suspect. */
    isPartial?: true;
  };
  place: {
    machine: string;
    bootId: string;
    units: readonly {
      readonly unit: string;
      readonly exclusive: boolean;
      readonly delayS?: number;
      readonly resources: readonly string[];
    }[];
    reason: string;
    /** The units belong to a replica set, and return to their machine even if it is drained. */
    isSeated?: true;
  };
  "renew-generation": { held: Held; reason: string };
  done: { held: Held };
  "timer-stamp": { unit: string; stampMs: number };
  failed: { held: Held; givesUp: string | null };
  /** New contents of running units have started, or have not. */
  "end-trial": {
    /** Each in the generation of its record. */
    units: Held["units"];
    goesBack: boolean;
    reason: string;
    /** Placed units, of these or tied to them, that get a new start. */
    again: readonly string[];
  };
  /** A unit's health check, or the unit itself, has failed often enough to count; or the unit is healthy again. */
  health: {
    held: Held;
    isHealthy: boolean;
    reason: string;
    /** Whether the failure is remembered, because something is done about it. */
    counts: boolean;
    /** The unit itself fails, and systemd restarts it. */
    isRestarting?: true;
  };
  /** A run of `by`, which saves `unit`, has ended well. */
  saved: {
    unit: string;
    by: string;
    machine: string;
    /** When that run began, in milliseconds since the epoch. */
    startedAt: number;
    /** The generation of `by`, if the run began after the unit was stopped to leave the machine. */
    last?: number;
  };
  /** The last good run is older than its unit allows. */
  "backup-late": { unit: string; by: string; lastAt: number | null; maxAgeMs: number };
  /** The latest snapshot of `unit` was restored into a scratch directory, or could not be. */
  verified: {
    unit: string;
    by: string;
    machine: string;
    /** The snapshot that is good; null: see `problem`. */
    snapshot: string | null;
    problem: string | null;
  };
  /** A unit with data runs in a new stay. */
  "newest-data": {
    unit: string;
    machine: string;
    stay: number;
    origin: DataOrigin;
    /** Whether the machine has recorded that stay beside the data. */
    isMarked: boolean;
    /** Format 11: the directories that do not follow the unit to another machine, as people read them. */
    left?: readonly string[];
  };
  /** Another machine gets the copies of a unit's newest data, which are those of this stay. */
  "copy-place": { unit: string; stay: number; machine: string };
  release: {
    held: Held;
    proof: Proof;
    /** Units there that get a new start, because they save what was stopped. */
    again?: readonly string[];
    /** The units have stopped, but systemd may still have them loaded, and no gate keeps them from starting. */
    isLoose?: true;
  };
  /** Units that should stop or move, and cannot. A planned move of them is taken back. */
  stay: { machine: string; units: readonly string[]; reason: string };
  "forget-machine": { machine: string };
  /** The only member stops for a while. Before that it grants leases of this length (lease.md, rule 6). */
  pause: { termMs: number };
  /** A machine of a restored state obeys this cluster and is cleaned; `found` is what ran there. */
  account: { machine: string; bootId: string; found: readonly string[] };
  /** A step of a unit that uses a volume which a driver attaches. */
  "volume-step": {
    volume: string;
    unit: string;
    machine: string;
    /** `attached`, `unmounted`, `started`, ... */
    what: string;
    problem: VolumeProblem | null;
  };
  /** A driver is about to detach a volume from a machine that still has it, although nothing needs it. */
  "volume-detaching": {
    volume: string;
    owner: string;
    /** The machine that the driver runs on. */
    by: string;
    limitS: number;
  };
  /** The detachment has ended for certain; `owner` null: there was nothing to detach. */
  "volume-detached": { volume: string; owner: string | null; by: string; problem: VolumeProblem | null };
  /** What a driver reported about the copies of the volume behind a mount, or why nothing is known. */
  copies: {
    /** The mount. */
    unit: string;
    volume: string;
    /** Empty if there is a problem. */
    copies: readonly Copy[];
    problem: CopiesProblem | null;
  };
  /** What machines have at a path that these mounts bind; null: no mount binds it any more. */
  storage: { what: string; mounts: readonly string[]; record: StorageRecord | null };
  caught: { machine: string; bootId: string; unit: string };
  "lease-acknowledged": { machine: string; lease: LeaseParameters };
  "member-keys": { member: string; keys: MemberKeys };
  "raise-format": { to: number };
  /** The machine may go down: the leader reboots it, or with `isLock` its updater does. */
  "reboot-turn": Boot & { isLock: boolean };
  "reboot-over": Boot;
  "reboots-stopped": { reason: string };
}

type Of<Kinds, Kind extends keyof Kinds = keyof Kinds> = {
  [K in Kind]: { readonly kind: K } & Readonly<Kinds[K]>;
}[Kind];

export type Order = Of<Orders>;
/** It is never forwarded, and counts only in the term of its leader. */
export type Decision = Of<Decisions>;
/** A new command also needs its handler in apply.ts and its format in envelope.ts. */
export type Command = Order | Decision;
export type CommandOf<Kind extends Command["kind"]> = Of<Orders & Decisions, Kind>;

/** A command as it stands in the log. */
export interface Envelope {
  /** The format that a member must understand to apply it; absent: the first release does. */
  readonly format?: number;
  /** The term of the leader that checked the command. The entry counts only in that term (lease.md, rule 16). */
  readonly epoch: number;
  /** Milliseconds since the epoch, for people. */
  readonly at: number;
  /** A client's idempotency key. */
  readonly key?: string;
  readonly command: Command;
}
