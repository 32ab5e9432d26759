import type { UnitStatus } from "../../../core/unit/status.ts";

// What trials and rollouts share when they verify a start.

/** How long the first instance with a new definition has to be ready, in milliseconds. */
export const CANARY_MS = 5_000;

/** A status, with the sentence that a failed verification records. */
export interface Finding extends UnitStatus {
  readonly why: string;
}

export const isInProgress = ({ state }: UnitStatus): boolean => state === "pending" || state === "starting";
