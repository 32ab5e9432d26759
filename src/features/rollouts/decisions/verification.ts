import type { UnitStatus } from "../../../core/unit/status.ts";

// What trials, rollouts and planned moves share when they verify a start.

/** How long a status has to last until it counts, in milliseconds. */
export const holdsMs = {
  pending: Number.POSITIVE_INFINITY,
  starting: Number.POSITIVE_INFINITY,
  /** A service that dies at once is active for a moment. */
  ready: 1_000,
  completed: 2_000,
  failed: 200,
  /** Outlasts a change of leader, after which every machine is unreachable for a moment. */
  unknown: 30_000,
} as const;

/** How long the first instance with a new definition has to be ready, in milliseconds. */
export const CANARY_MS = 5_000;

/** A status, with the sentence that a failed verification records. */
export interface Finding extends UnitStatus {
  readonly why: string;
}

/** A check that cannot run will not verify the start, however long one waits. */
export const isFailure = ({ state, code }: UnitStatus): boolean =>
  state === "failed" || code === "check-unable";

export const isInProgress = ({ state }: UnitStatus): boolean => state === "pending" || state === "starting";
