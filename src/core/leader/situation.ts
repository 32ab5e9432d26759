import type { MachineRecord } from "../cluster/state.ts";
import type { ClockErrors } from "../lease/bound.ts";
import type { Inventory } from "../machine/link.ts";
import type { ObservedUnits } from "../reconcile/observed-units.ts";
import type { View } from "../schedule/view.ts";
import type { MachineLease } from "./machines/machine-lease.ts";

/** Everything that a decision may read. Times are in milliseconds on the leader's own clock, except `wallMs`. */
export interface Situation {
  /** What the members have agreed on. */
  readonly view: View;
  readonly machines: ReadonlyMap<string, ObservedMachine>;
  readonly nowMs: number;
  /** The same moment as a date, in milliseconds since the epoch. */
  readonly wallMs: number;
  readonly electedMs: number;
  /** When this member learned that the machine is suspect; undefined: it is not. */
  suspectedSinceMs(machine: string): number | undefined;
  /** When this member applied the grant of the machine's hold; undefined: it has none. */
  heldSinceMs(machine: string): number | undefined;
  /** The largest errors of the machine's clock and of any member's. */
  clockErrors(machine: MachineRecord): ClockErrors;
}

/** What this leader sees of one machine. */
export interface ObservedMachine {
  /** `connecting`: not ready yet under this leader · `ready`: its lease and units are looked after · `away`: reconnecting. */
  readonly phase: "connecting" | "ready" | "away";
  readonly keptSinceMs: number;
  /** Since when it accepts this leader, ready or not; undefined: it does not. */
  readonly obeysSinceMs: number | undefined;
  /** A lost connection is no reason for suspicion until then. */
  readonly toleratedUntilMs: number;
  readonly lease: Pick<MachineLease, "sentUntilMs">;
  /** Why there is no connection. */
  readonly problem: string | undefined;
  /** The memory and CPUs that the machine reports; undefined: no connection. */
  readonly capacity: Inventory["capacity"] | undefined;
  /** Its units as last seen; undefined while it is not ready. */
  readonly units: ObservedUnits | undefined;
  /** Why the last step for a unit failed there; undefined: it did not. */
  unitProblem(unit: string): string | undefined;
  /** The code of that problem's cause, such as `data-elsewhere`, if a required unit has reported one. */
  unitProblemCode(unit: string): string | undefined;
}
