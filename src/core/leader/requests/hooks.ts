// The points at which a feature takes part in a user's request, above all in the submission of units. It can refuse the
// request, warn, or generate further units. A feature implements these interfaces as the `hooks` of its requests layer.

import type { CommandOf } from "../../cluster/command.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import type { View } from "../../schedule/view.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import type { GivenUnit } from "./given-unit.ts";
import type { SubmitOptions } from "./submit.ts";

/** Units that a user submits together. If one is refused, all are. */
export interface Submission {
  readonly leader: Leader;
  readonly given: readonly GivenUnit[];
  readonly options: SubmitOptions;
  /** From the stage `expanded` on, these include the generated units. */
  readonly units: readonly Unit[];
}

/**
 * When a submission is checked: `parsed` before any machine is asked, `prepared` before units are generated, and `expanded`
 * afterwards. The core's checks lie between the stages.
 */
export type Stage = "parsed" | "prepared" | "expanded";

/** What a feature has found out about a submission. */
export interface Preparation {
  /** Further generated units. They replace those that the cluster has. */
  partsFor(unit: Unit): readonly Unit[];
  /** By the names of units. */
  readonly warnings: ReadonlyMap<string, string>;
}

export interface UnitWarning {
  readonly line: number;
  readonly message: string;
  /** The unit would not do what its file says. A new definition is refused, and one that the cluster has keeps the warning. */
  readonly isFault?: boolean;
}

export type EvictionCause = "drain" | "removal" | "metadata";

/** How a feature checks and completes users' requests. A hook refuses a request by throwing a FlotillaError. */
export interface RequestHooks extends SubmissionHooks, PartHooks {
  /** Reads again from the machines what decides where a unit can run, before a request starts or moves it. */
  refresh?(leader: Leader, unit: string): Promise<void>;
  /** Waits for what tells whether these units run, because a start does nothing for one that does. */
  beforeStart?(leader: Leader, names: readonly string[]): Promise<void>;
  /** Checks that those of these units that run could start again, with the new `definitions`. Nothing has stopped yet. */
  checkRestart?(leader: Leader, names: readonly string[], definitions: readonly Unit[]): Promise<void>;
  /** Records what can no longer be found out once these units are destroyed. */
  beforeDestroy?(leader: Leader, names: readonly string[]): Promise<void>;
  /** Refuses the removal of a machine that the cluster needs even after a drain. */
  checkRemoval?(view: View, machine: string): void;
  /** Checks a change that may make units leave their machine. `machine` is its record after the change. */
  checkEviction?(view: View, machine: MachineRecord, cause: EvictionCause): void;
  /** Follows each request to begin or end a drain, even one that changes nothing. */
  afterSetDrained?(leader: Leader, machine: string): void;
}

/** In the order in which they are called. */
interface SubmissionHooks {
  /** Slow work that a submission needs. It runs before the request takes its turn, so it delays no other request. */
  beforeSubmit?(leader: Leader, given: readonly GivenUnit[]): Promise<void>;
  /** Checks one unit by itself, also when only its desired state changes. */
  checkUnit?(unit: Unit): void;
  /** The lists of a unit that are compared in pairs, and are therefore limited, by what they contain. */
  listsOf?(unit: Unit): Readonly<Record<string, readonly unknown[]>>;
  readonly checkSubmission?: { readonly [S in Stage]?: (submission: Submission) => void };
  /** Asks the machines what the generated units depend on. The `kept` units keep the generated units that they have. */
  prepare?(submission: Submission, kept: ReadonlySet<Unit>): Promise<Preparation>;
  /** Returns the services that these new definitions separate from their data, which is refused unless `isAccepted`. */
  checkReplacement?(view: View, units: readonly Unit[], isAccepted: boolean): readonly string[];
  /** Adds the feature's fields to the command. The `changed` units get a new start. */
  amend?(command: CommandOf<"submit">, submission: Submission, changed: readonly Unit[]): CommandOf<"submit">;
  /** How those fields limit and follow the division of a command that exceeds one log entry. */
  readonly division?: {
    /** Units that must be in the same entry, even if they are unchanged. */
    inseparable(command: CommandOf<"submit">): readonly string[];
    restrict(command: CommandOf<"submit">, isIncluded: (unit: string) => boolean): CommandOf<"submit">;
  };
  /** Warnings that depend on other units. With `isPlanned`, the catalog has the definition but not its generated units. */
  warnings?(view: View, unit: Unit, isPlanned: boolean): readonly UnitWarning[];
}

/** A part is a unit that the cluster generates for another one, its owner. */
interface PartHooks {
  /** The parts that follow from the unit's definition alone. */
  partsFor?(unit: Unit): readonly Unit[];
  /** Checks that `unit` may have this part. `rival` is another unit that has it. */
  checkClaim?(view: View, unit: string, part: string, rival: string | undefined): void;
  /** Checks a request that names a part without its owner. */
  checkSeparate?(part: string, owner: string | undefined): void;
}
