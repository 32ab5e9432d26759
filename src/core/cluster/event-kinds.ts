import type { DataLocation } from "../../features/datasets/state/datasets.ts";
import type { FollowMethod } from "../../features/replica-sets/state/succession.ts";
import type { CopiesProblem, Copy } from "../../features/volumes/state/copy-report.ts";
import type { StorageProblem } from "../../features/volumes/state/storages.ts";
import type { VolumeProblem } from "../../features/volumes/state/volumes.ts";
import type { LeaseParameters } from "../lease/bound.ts";
import type { Proof } from "../lease/proof.ts";
import type { Desired, Standing } from "./state.ts";

// The API shows the fields `unit` and `machine` as the subject of an event.
type Unit = { unit: string };
type Machine = { machine: string };
type UnitOnMachine = Unit & Machine;
/** Text from the command. Every member reads the same text in the log, so its wording is no part of the format. */
type Reason = { reason: string };
type Rollout = Unit & { isRestart: boolean };

/** What became of one replica of a volume. */
export type ReplicaChange = { name: string } & (
  | { change: "added" | "removed" | "offline" }
  | { change: "rebuilding"; left: Copy["left"] }
  | { change: "in-sync"; afterMs: number }
);

/** The fields of each kind of event. They are part of the storage format, and must hold no secret. */
export interface EventFields {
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
  accounted: Machine & { standing: Standing; found: readonly string[] };

  enrolled: Machine & { address: string };
  metadata: Machine & { key: string; value: string | null };
  adopted: Machine & { from: string };
  removing: Machine;
  removed: Machine & { mayRun: readonly string[] };
  cleaned: Machine;
  "machine-up": Machine & { hasRebooted: boolean };
  drained: Machine;
  undrained: Machine;
  draining: Machine;
  suspect: Machine & Reason;
  reached: Machine & { by: readonly string[] };
  lost: Machine & { reason: string | null };
  "confirmed-dead": Machine & { operator: string };
  "fence-set": Machine & { device: string | null };
  fencing: Machine & { device: string };
  "fence-ended": Machine & Reason;
  reboots: { machines: readonly string[] };
  /** Without a reason, an operator has cancelled them. */
  "reboots-stopped": { reason: string | null };
  "reboot-turn": Machine & { isLock: boolean };
  "reboot-over": Machine & { outcome: "rebooted" | "released" | "stopped" | "cancelled" };

  submitted: Unit;
  replaced: Unit;
  desired: Unit & { from: Desired; to: Desired };
  destroyed: Unit;
  placed: UnitOnMachine & Reason;
  released: UnitOnMachine & { proof: Proof };
  moving: UnitOnMachine & Reason & { to: string };
  stays: UnitOnMachine & Reason;
  restarted: UnitOnMachine & Reason;
  healthy: UnitOnMachine;
  unhealthy: UnitOnMachine & Reason;
  done: UnitOnMachine;
  failed: UnitOnMachine;
  "given-up": UnitOnMachine & Reason;
  kept: Unit & Reason;
  "went-back": Unit & Reason;
  "rollout-started": Rollout;
  "rollout-completed": Rollout;
  "rollout-failed": Rollout & { reason: string | null };
  "rollout-reverting": Rollout & { reason: string | null };

  "backup-good": UnitOnMachine & { by: string };
  "backup-failed": Unit & { by: string; standby: string | null };
  "backup-late": Unit & { maxAgeMs: number };
  "backup-unproven": UnitOnMachine & Reason;
  "backup-proven": UnitOnMachine;
  /** `missingMs` is null if the loss is unknown. */
  "data-restored": UnitOnMachine & { missingMs: number | null; latest: DataLocation | null };
  "data-stale": UnitOnMachine & { latest: DataLocation };
  "data-left": UnitOnMachine & { latest: DataLocation; directories: readonly string[] | null };
  "data-waiting": UnitOnMachine & Reason;
  "data-loss-accepted": Unit & { latest: DataLocation };
  "data-forgotten": (Unit & { latest: DataLocation }) | { template: string };
  "data-rewound":
    | (UnitOnMachine & { snapshot: string; directory: string | null })
    | (Unit & { template: string });
  /** `failed` is the previous standby, if it is replaced because replication fails. */
  "copy-place": UnitOnMachine & { failed: string | null };
  "copy-away": UnitOnMachine;

  electing: Unit & Reason & { template: string };
  "primary-forced": Unit;
  promoted: UnitOnMachine & Reason;
  "failed-over": UnitOnMachine & Reason;
  "standby-joined": UnitOnMachine;
  "standby-replaced": UnitOnMachine & { isNewDisk: boolean };
  "standby-rebuilding": Unit & { method: FollowMethod };

  volume: UnitOnMachine & { volume: string; problem: VolumeProblem | null } & (
      | { step: "unit"; state: string }
      | { step: "detaching" | "detached"; by: string }
    );
  "volume-released": Unit & { volume: string; owner: string; operator: string };
  copies: Unit &
    Partial<Machine> & { volume: string } & (
      | { problem: CopiesProblem }
      | { inSync: number; total: number; replica: ReplicaChange | null }
    );
  storage: Partial<Unit> &
    ((Machine & { problem: StorageProblem }) | { path: string; hosts: readonly string[] });
}

export type EventKind = keyof EventFields;

/** What happened: a kind with its fields. */
export type Occurrence<Kind extends EventKind = EventKind> = {
  [K in Kind]: { readonly kind: K } & Readonly<EventFields[K]>;
}[Kind];
