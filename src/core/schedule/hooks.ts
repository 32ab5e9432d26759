// The scheduler knows nothing of data, volumes or replica sets. Features add their rules through the hooks that are
// declared here, which their `decisions` role exports.

import type { Decision } from "../cluster/command.ts";
import type { ClusterState, Definition, Placement, UnitRecord } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import type { Situation } from "../leader/decisions/situation.ts";
import type { Checks } from "../leader/decisions/status.ts";
import type { Verdict } from "../leader/queue.ts";
import type { HealthFacts } from "../unit/status.ts";
import type { Unit } from "../unit/unit.ts";
import type { NamedPort } from "../unit/values.ts";
import type { Catalog } from "./catalog.ts";
import type { Refusal, Refuse } from "./refusal.ts";
import type { View } from "./view.ts";

/**
 * How a feature takes part in the leader's decisions. Every hook is a pure function. Where a hook returns a value, undefined means
 * that the feature has no opinion, and the first answer counts.
 */
export interface DecisionHooks extends UnitTraits, PlacementRules, LifecycleRules {}

/** Properties of a unit that the core cannot derive itself. */
interface UnitTraits {
  /** Whether the unit, and every unit that it requires, is exclusive unless Exclusive= says otherwise. */
  impliesExclusive?(unit: Unit): boolean;
  /** Whether an interrupted start of this service could damage data. */
  hasData?(catalog: Catalog, unit: string): boolean;
  /** Whether the unit is fenced by other means than the lease, and so must not keep an exclusive placement. */
  hasOwnFencing?(unit: Unit): boolean;
  /** The resources of the unit that only one machine may use at a time. They replace the device of a mount. */
  resourcesOf?(unit: Unit): readonly string[] | undefined;
  /** Whether a mount has its data on the disk of its first machine. Its group then waits for that machine and does not fail over. */
  isLocalMount?(unit: Unit): boolean;
  /** The failover delay of a unit without FailoverDelay=, in seconds. */
  defaultDelayS?(unit: Unit, record: UnitRecord): number | undefined;
  /** Whether this generated unit belongs to no single unit. The feature then destroys it, and the core does not. */
  hasNoOwner?(name: string): boolean;
  /** Whether the unit has a new definition that may still be reverted. */
  isUnverified?(record: UnitRecord): boolean;
  /** The earlier definitions to which the unit can be rolled back, oldest first. */
  rollbackTargets?(state: ClusterState, record: UnitRecord): readonly Definition[];
  /** The record that applies on this machine in place of the unit's current one. */
  recordOn?(state: ClusterState, unit: string, machine: string): UnitRecord | undefined;
}

/** Where a unit may run. Users see the refusals in the order of the `check` hooks here, among those of the core. */
interface PlacementRules {
  /** Refuses a machine because the unit belongs on another one. */
  checkAssignment?(view: View, unit: string, machine: string, refuse: Refuse): void;
  /** Refuses a machine that lacks something that the unit needs. */
  checkUnit?(view: View, unit: string, machine: string, refuse: Refuse): void;
  /** Refuses a machine for units that are to be placed together. */
  checkGroup?(view: View, units: readonly string[], machine: string, refuse: Refuse): void;
  /** Refusals that apply only to the placement itself, not to the plan of a move or the choice of a failover target. */
  checkPlacement?(view: View, group: readonly string[], machine: string): readonly Refusal[];
  /** Whether `unit` can open a port on a machine where `holder` has it open, because their addresses differ. */
  canSharePort?(view: View, unit: string, holder: string, port: NamedPort): boolean;
  /** Why the placement of these units must wait, although a machine would accept them. */
  delayPlacement?(view: View, units: readonly string[]): Refusal | undefined;
  /** Sets the scores of the machines that these units prefer. The highest is tried first; the default is 0. */
  scoreMachines?(view: View, units: readonly string[], scores: Map<string, number>): void;
  /** The machines that would have too little memory for these units. They are tried late, but not refused. */
  crowdedMachines?(view: View, units: readonly string[]): ReadonlySet<string>;
  /** The bytes of each machine's memory that Memory= cannot reserve. */
  memoryReserve?(state: ClusterState): number | undefined;
  /** The only machine on which the unit may be placed. Its group returns there even during a drain. */
  assignedMachine?(view: View, unit: string): string | undefined;
  /** The machine that has the unit's latest data. It keeps the unit's ports reserved. */
  dataMachine?(view: View, unit: string): string | undefined;
  /** Whether the unit would lose data if it started elsewhere without a planned move from this machine. */
  hasUnsavedDataOn?(view: View, unit: string, machine: string): boolean;
  /** Why the cluster cannot do without the disk of this machine yet. */
  whyMachineIsNeeded?(view: View, machine: string): string | undefined;
  /** Why a placed unit and its group must leave the machine, even if they can run nowhere else. */
  whyEvicted?(view: View, unit: string, machine: string): string | undefined;
  /** A constraint that also applies to placed units, as MachineMetadata= does. */
  readonly lastingConstraint?: {
    /** Must read only the catalog, because the result is cached. */
    appliesTo(unit: Unit, catalog: Catalog): boolean;
    /** Why the unit must leave the machine, if it must. */
    whyViolated(view: View, unit: string, machine: string): string | undefined;
  };
  /** Whether the leader must not move this group unless a user asks for it. */
  forbidsMove?(view: View, group: readonly string[]): boolean;
  /** The services of which this unit is only a sidecar, unless another unit depends on it. */
  sidecarOf?(view: View, unit: Unit): readonly string[] | undefined;
  /** The hint for a user whose move of this unit is refused. */
  moveHint?(unit: Unit): string | undefined;
}

/** When a unit starts and stops, and whether it is up. */
interface LifecycleRules {
  /**
   * Why something else uses the unit's placement. The unit and its requirements then have their gates, even if it is stopped. But
   * its group does not move, and the leader starts neither the unit nor those that require it.
   */
  whyReserved?(view: View, unit: string): string | undefined;
  /** The unit that `[X-Flotilla] After=` waits for when it names this one. */
  resolveAfter?(named: Unit): string | undefined;
  /**
   * Whether `unit` may start although `awaited`, which it comes after, is not ready. `isResumed`: the start continues an earlier
   * run, as after a move.
   */
  waivesAfter?(
    now: Pick<Situation, "view" | "machines">,
    unit: string,
    awaited: string,
    isResumed: boolean,
  ): boolean;
  /** Decides in place of the core while a unit has final work, such as a last backup, to do before it leaves its machine. */
  decideFinalWork?(now: Situation, placement: Placement): Verdict<Decision> | undefined;
  /** How long the final work of these units may delay a shutdown, in milliseconds. */
  finalWorkMs?(view: View, units: readonly string[]): number | undefined;
  /**
   * The health of a unit on `machine`, or on any if that is undefined. With `isServing`, only what affects its clients now.
   */
  healthOf?(
    state: ClusterState,
    checks: Checks,
    unit: string,
    machine: string | undefined,
    isServing: boolean,
  ): HealthFacts | undefined;
  /** The unit's role among its replicas. */
  roleOf?(checks: Checks, unit: string): string | undefined;
}

/** Asks the features in order, and returns the first answer that is not undefined. */
export function firstAnswer<Answer>(ask: (hooks: DecisionHooks) => Answer | undefined): Answer | undefined {
  for (const hooks of hooksOf("decisions")) {
    const answer = ask(hooks);
    if (answer !== undefined) return answer;
  }

  return undefined;
}

export const whyReserved = (view: View, unit: string): string | undefined =>
  firstAnswer((hooks) => hooks.whyReserved?.(view, unit));

export const anyFeature = (ask: (hooks: DecisionHooks) => boolean | undefined): boolean =>
  hooksOf("decisions").some(ask);
