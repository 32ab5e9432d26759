// The leader's decisions are pure functions, so that they can be tested without machines. A `Situation` is all that
// they see: the replicated state, what this leader has observed, and the time.

import { isObeying } from "../../cluster/machines.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import type { ClockErrors } from "../../lease/bound.ts";
import type { Inventory } from "../../machine/link.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import type { View } from "../../schedule/view.ts";
import type { MachineLease } from "../machines/lease.ts";
import type { Stall } from "../stalls.ts";

/** The input of the leader's decisions. Times are in milliseconds on the leader's own clock, except `wallMs`. */
export interface Situation {
  /** The replicated state. */
  readonly view: View;
  readonly machines: ReadonlyMap<string, ObservedMachine>;
  readonly nowMs: number;
  /** The same moment as a date, in milliseconds since the epoch. */
  readonly wallMs: number;
  readonly electedMs: number;
  /** The latest period in which this leader was held up or had no quorum. */
  readonly stall?: Stall | undefined;
  /** When this member learned that the machine is suspect; undefined: it is not. */
  suspectedSinceMs(machine: string): number | undefined;
  /** When this member applied the grant of the machine's hold; undefined: it has none. */
  holdGrantedMs(machine: string): number | undefined;
  /** The largest errors of the machine's clock and of any member's. */
  clockErrors(machine: MachineRecord): ClockErrors;
}

/** This leader's observations of one machine. */
export interface ObservedMachine {
  /** See the states in machines/controller.ts. */
  readonly phase: "connecting" | "ready" | "away";
  /** When this leader created the machine's controller. */
  readonly keptSinceMs: number;
  /** When the machine accepted this leader's registration; undefined: it has not. */
  readonly obeysSinceMs: number | undefined;
  /** Since when the machine has not answered, in ms since the epoch; undefined: it answers. */
  readonly silentSince: number | undefined;
  /** Until this time, a lost connection does not make the machine suspect. */
  readonly toleratedUntilMs: number;
  readonly lease: Pick<MachineLease, "sentUntilMs">;
  /** Why there is no connection. */
  readonly problem: string | undefined;
  /** The memory and CPUs that the machine reports; undefined: no connection. */
  readonly capacity: Inventory["capacity"] | undefined;
  /** Undefined while the machine is not ready. */
  readonly units: ObservedUnits | undefined;
  /** Why the last step for a unit failed there; undefined: it did not. */
  unitProblem(unit: string): string | undefined;
  /** The code of a failed start: the cause that a required unit reported (`data-elsewhere`), or else its own (`job-dependency`). */
  unitProblemCode(unit: string): string | undefined;
}

/**
 * Whether the leader has yet to read the units of a machine that is presumed to work. They are neither down nor unreachable, so
 * a decision that depends on them must wait. Controllers are notified of these units when the machine is ready or away.
 */
export function isUnobserved(
  { view, machines }: Pick<Situation, "view" | "machines">,
  id: string | undefined,
): boolean {
  const [machine, seen] = [view.state.machines.get(id ?? ""), machines.get(id ?? "")];
  if (!machine || !seen) return false;

  const isAnswering = seen.obeysSinceMs !== undefined;
  if (seen.phase === "away") return isObeying(machine) && isAnswering;
  return seen.phase === "connecting" && (isObeying(machine) || isAnswering);
}
