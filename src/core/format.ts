// During an upgrade, old and new members apply the same log, and must reach the same state. Everything that a release
// adds to the log therefore belongs to a numbered storage format, which comes into force only when all members support
// it. Code asks `supports` before it uses such an addition.

import { FlotillaError, hasCode } from "../util/error.ts";

/** The range of formats of log entries, snapshots and messages that a program supports, inclusive. */
export interface Formats {
  readonly min: number;
  readonly max: number;
}

/** The formats that this program can read. Each adds to the one before. */
export const formats: Formats = { min: 1, max: 19 };

/** The oldest format in which a cluster runs. Earlier ones occur only in stored data: see cluster/replay.ts. */
export const floorFormat = 18;

/** The format that introduced each feature above the floor, as in `"feature-name": 19`. A released format never gains a feature. */
export const introducedIn = {
  "loss-limit": 19,
  "leased-timers": 19,
  "recorded-waits": 19,
  "rendering-digests": 19,
  "stopped-backups": 19,
  "file-owners": 19,
  "kept-migrations": 19,
  "unseen-starts": 19,
  "file-paths": 19,
  reloads: 19,
  "standby-handovers": 19,
} as const satisfies Record<string, number>;

/** Whether every member understands the feature. Until then, members must apply the log as older versions do. */
export const supports = (state: { readonly format: number }, feature: keyof typeof introducedIn): boolean =>
  state.format >= introducedIn[feature];

/** Data without a number is in the first format. */
export const firstFormat = 1;

/** The format of the first release. No cluster uses a lower one. */
export const releasedFormat = 3;

/** Throws "format-unknown" for an unsupported format, because guessing would make this member diverge from the others. */
export function expectFormat(format: number, what: string, understood: Formats = formats): void {
  const { min, max } = understood;
  if (format >= min && format <= max) return;

  const which = format > max ? "a newer" : "an older";
  throw new FlotillaError(
    "format-unknown",
    `${what} has storage format ${format}, but this flotillad supports formats ${min} to ${max}`,
    {
      hint: `run ${which} version of flotillad on this member; flotillactl bootstrap installs the same version on all members`,
    },
  );
}

export const isFormatUnknown = (error: unknown): error is FlotillaError => hasCode(error, "format-unknown");
