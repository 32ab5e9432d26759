import type { MachineRecord } from "../../cluster/state.ts";
import type { View } from "../../schedule/view.ts";
import type { Leader } from "../leader.ts";
import type { GivenUnit } from "./given-unit.ts";

export type EvictionCause = "drain" | "removal" | "metadata";

/** How a feature checks and completes users' requests. A hook refuses a request by throwing a FlotillaError. */
export interface RequestHooks {
  /** Slow work that a submission needs. It runs before the request takes its turn, so it delays no other request. */
  beforeSubmit?(leader: Leader, given: readonly GivenUnit[]): Promise<void>;
  /** Reads again from the machines what decides where a unit can run, before a request starts or moves it. */
  refresh?(leader: Leader, unit: string): Promise<void>;
  /** Records what can no longer be found out once these units are destroyed. */
  beforeDestroy?(leader: Leader, names: readonly string[]): Promise<void>;
  /** Checks that the cluster can do without a machine. */
  checkRemoval?(view: View, machine: string): void;
  /** Checks a change that may make units leave their machine. `machine` is its record after the change. */
  checkEviction?(view: View, machine: MachineRecord, cause: EvictionCause): void;
  /** Follows each request to begin or end a drain, even one that changes nothing. */
  afterSetDrained?(leader: Leader, machine: string): void;
}
