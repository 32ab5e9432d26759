// Features keep their own fields in the replicated state, and must update them when a unit is submitted, placed or
// destroyed. These interfaces are the points at which the core's commands call them.

import type { Proof } from "../lease/proof.ts";
import type { ApplyContext, Command, CommandDefinition } from "./command.ts";
import type { Wording } from "./events.ts";
import type { Move } from "./placements.ts";
import type { Answer, ClusterState, Desired, Placement, UnitRecord } from "./state.ts";
import type { Submit, SubmittedUnit } from "./units.ts";

/**
 * How a feature extends the replicated state. Every member calls these hooks for the same log entries, so they must be
 * deterministic. A feature declares the types by extending `ClusterState`, `Commands` and `EventFields`.
 */
export interface StateHooks extends Declarations, UnitHooks, PlacementHooks, ClusterHooks {}

/** The feature's own fields, commands and events. */
interface Declarations {
  /** The feature's fields in an empty state. A snapshot contains exactly these. */
  initial?(): Partial<ClusterState>;
  /** The feature's commands, by kind. */
  readonly commands?: Readonly<Record<string, CommandDefinition>>;
  /** The messages of the feature's events. */
  readonly wording?: Partial<Wording>;
}

/** Called by the commands in units.ts. */
interface UnitHooks {
  /** Whether the feature generates this unit for systemd to start when another unit needs it. */
  isOnDemand?(unit: string): boolean;
  /** Called before a `submit` changes the first record. */
  submitting?(ctx: ApplyContext, command: Submit): UnitSubmission;
  /** Returns the record to store when a user requests `desired`. With `isChange`, the unit is about to get a new generation. */
  requested?(ctx: ApplyContext, record: UnitRecord, desired: Desired, isChange: boolean): UnitRecord;
  /** The unit's record has been deleted. Its placement remains until it is released. */
  destroyed?(ctx: ApplyContext, unit: string): void;
  /** These global units were destroyed, or replaced with units that need a placement. */
  noLongerGlobal?(ctx: ApplyContext, units: readonly string[]): void;
}

/** Called by the commands in placements.ts. */
interface PlacementHooks {
  /** Whether a planned reboot of the machine is under way, which clears it of units. */
  isRebooting?(state: ClusterState, machine: string): boolean;
  /** The final check of a placement, against the state at the time of its commit. */
  refusePlacement?(state: ClusterState, unit: string, machine: string): Answer | undefined;
  /** The unit has been placed. Its entry in `moves`, if any, is still present. */
  placed?(ctx: ApplyContext, unit: string, machine: string): void;
  /** A placed unit has a new generation on the same machine. */
  restarted?(ctx: ApplyContext, unit: string, machine: string): void;
  /** The unit is restarted because its lease expired at that time. */
  fenced?(ctx: ApplyContext, unit: string, fencedAt: number): void;
  /** The placement has been removed, because `proof` shows that the unit no longer runs there. */
  released?(ctx: ApplyContext, placement: Placement, proof: Proof): void;
  /** A planned move has begun. */
  moving?(ctx: ApplyContext, command: Move): void;
  /** A planned move was cancelled. The unit remains on `machine`, or returns to it. */
  moveCancelled?(ctx: ApplyContext, unit: string, machine: string): void;
}

/** Changes of a machine or of the whole cluster. */
interface ClusterHooks {
  /** Refuses a command of any kind, before its handler runs. */
  refuseCommand?(state: ClusterState, command: Command): Answer | undefined;
  /** A date until which the last leader may have worked, by its own clock, which may be ahead of the other members' clocks. */
  ledUntil?(state: ClusterState): number | undefined;
  /** The machine is lost. This is called before its units are released. */
  machineLost?(ctx: ApplyContext, machine: string): void;
  /** The storage format has been raised from `from`. */
  formatRaised?(ctx: ApplyContext, from: number): void;
  /** Maintenance mode has ended, so the feature can mark what it has postponed as changed. */
  maintenanceEnded?(ctx: ApplyContext): void;
  /** The fields that differ in a cluster that is restored from `old`. The old cluster may have kept running. */
  restored?(old: ClusterState): Partial<ClusterState>;
}

/** A feature's part in one `submit`. */
export interface UnitSubmission {
  /** The feature's fields for a record that replaces `known`. `isNew` means that the definition differs. */
  fieldsOf?(change: {
    unit: SubmittedUnit;
    record: UnitRecord;
    known: UnitRecord | undefined;
    isNew: boolean;
  }): Partial<UnitRecord>;
  /** Called when all records are stored and all restarts have their generations. */
  finish?(): void;
}
