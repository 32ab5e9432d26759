import type { Contents, UnitRecord } from "../../../core/cluster/state.ts";
import type { RolloutView } from "../routes/rollout.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** By name. */
    readonly rollouts: Map<string, Rollout>;
    /** By global unit, during its rollout. */
    readonly heldBack: Map<string, HeldBack>;
  }
}

/** The units that change together: one group, or a global unit on one machine. */
export interface RolloutStep {
  readonly units: readonly string[];
  readonly machine?: string;
  /** The units were down before the rollout, so their failure says nothing about the new revision. */
  readonly wasDown?: true;
  /** No machine was available to verify the units. Only the leader reads this; members of any format store it unread. */
  readonly isSkipped?: true;
}

export interface RolloutProgress {
  readonly phase: "updating" | "reverting" | "completed" | "failed";
  /** Why the rollout was reverted or has failed. */
  readonly reason: string | null;
  /** The steps of the current phase. */
  readonly steps: readonly RolloutStep[];
  readonly position: number;
  /** `waiting`: for the prerequisites. `draining`: the step's units are leaving DNS and the proxies. */
  readonly stage: "waiting" | "draining" | "verifying";
}

export interface RolloutPlan {
  /** The template, or else the first unit. */
  readonly name: string;
  /** The units that have to be active or completed first, with their definitions when the rollout began. */
  readonly prerequisites: readonly { readonly unit: string; readonly hash: string }[];
  readonly units: readonly string[];
  /** Indexes into `contents`, by unit. A rolling restart has no changes. */
  readonly changes: Readonly<Record<string, { readonly from?: number; readonly to: number }>>;
  /** Emptied when the rollout ends, because they include secrets. */
  readonly contents: readonly Contents[];
  readonly acceptsDataLoss?: true;
}

/** A change that the members apply to one step at a time. The last rollout of each name is kept. */
export interface Rollout extends RolloutPlan, RolloutProgress {
  /** The generation in which it began. */
  readonly id: number;
  readonly startedAt: number;
  /** Counts its advances. */
  readonly serial: number;
}

/** The machines that keep another record of a global unit until their turn, while the unit has this generation. */
export interface HeldBack {
  readonly generation: number;
  readonly machines: readonly string[];
  readonly record: UnitRecord;
}

export const isUnderWay = ({ phase }: Pick<RolloutProgress, "phase">): boolean =>
  phase === "updating" || phase === "reverting";

export const isRestart = ({ changes }: RolloutPlan): boolean => Object.keys(changes).length === 0;

export const isInProgress = ({ status }: RolloutView): boolean => isUnderWay({ phase: status });
