// The types for what machines report about their copies of synchronous volumes. These reports are not replicated, so
// each leader collects them again.

import type { Copy, SyncVolume } from "../state.ts";
import type { DiskState, Report } from "./transitions.ts";

/** A report with the figures that the state machine does not need. */
export interface FullReport extends Report {
  /** The size that the file system has grown to. */
  readonly bytes: number;
  /** 0 if the file system was not measured. */
  readonly usedBytes: number;
  readonly availableBytes: number;
  /** What will be in use after the import or restore that is under way. */
  readonly wantedBytes: number;
  /** What a bulk load is expected to add soon. */
  readonly incomingBytes: number;
  readonly unsyncedBytes: number;
  /** See restored-copy.ts. */
  readonly ticks?: { readonly isBehind: boolean; readonly own: number; readonly ofPeer: number };
  readonly problem: string | undefined;
}

export interface StoredCopy extends Copy {
  readonly name: string;
  readonly isUp: boolean;
  readonly disk: DiskState;
  readonly bytes: number;
  /** The volume's record when this copy last received an order. */
  readonly record: SyncVolume | undefined;
}

/** What a machine has of all volumes, and whether it can take another. */
export interface VolumeSurvey {
  readonly missing: readonly { readonly what: string; readonly remedy: string }[];
  /** About the running kernel and the next one. */
  readonly warnings: readonly string[];
  /** `NAME.ID` of the copies that are up although their files have been deleted. */
  readonly deleted: readonly string[];
  readonly isPrivate: boolean;
  readonly freeBytes: number;
  readonly copies: readonly StoredCopy[];
}

/** What this leader knows about one volume from its present connections. */
export interface Observations {
  /** For how long the volume has made no progress. */
  readonly stalledMs: number;
  /** The machine that is about to shut down for a planned reboot. */
  readonly departing?: string | undefined;
  reportOf(machine: string): FullReport | undefined;
  surveyOf(machine: string): VolumeSurvey | undefined;
}

/** One sentence about everything that a machine lacks. */
export function describeMissing(machine: string, missing: VolumeSurvey["missing"] = []): string | undefined {
  if (missing.length === 0) return undefined;

  const things = missing.map(({ what }) => what).join(", and ");
  const remedies = missing.map(({ remedy }) => remedy).join(", and ");
  return `machine ${machine} is missing ${things}: ${remedies}`;
}

export const isDeleted = ({ surveyOf }: Observations, name: string, { machine, id }: Copy): boolean =>
  surveyOf(machine)?.deleted.includes(`${name}.${id}`) === true;

export const findCopy = (
  { surveyOf }: Observations,
  name: string,
  { machine, id }: Copy,
): StoredCopy | undefined => surveyOf(machine)?.copies.find((copy) => copy.name === name && copy.id === id);
