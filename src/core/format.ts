// During an upgrade, old and new members apply the same log, and must reach the same state. Everything that a release
// adds to the log therefore belongs to a numbered storage format, which comes into force only when all members support
// it. Code asks `supports` before it uses such an addition.

import { FlotillaError, hasCode } from "../util/error.ts";

/** The range of formats of log entries, snapshots and messages that a program supports, inclusive. */
export interface Formats {
  readonly min: number;
  readonly max: number;
}

/**
 * The formats that this program supports. Each adds to the one before:
 * - 3: the first release, whose log also has entries of formats 1 and 2, and entries without a number.
 * - 4: the location of a unit's newest data, verified shared storage, and unfenced copies on removed machines.
 * - 5: the keys of members, and their revocation.
 * - 6: earlier revisions of units, backup verification, reboot turns, and standby machines.
 * - 7 and later: see `introducedIn`.
 */
export const formats: Formats = { min: 1, max: 18 };

/** The format that introduced each feature of the replicated state. A released format never gains a feature. */
export const introducedIn = {
  "newest-data": 4,
  "shared-storage": 4,
  "removed-machines": 4,
  "restart-generations": 4,
  "member-keys": 5,
  "volume-holder": 6,
  standby: 6,
  datasets: 7,
  "reworded-events": 8,
  archives: 8,
  "failover-delay": 8,
  "timer-stamps": 8,
  "lasting-shutdown": 8,
  "loose-release": 9,
  rollouts: 10,
  "data-mounts": 11,
  "left-directories": 11,
  "replica-progress": 11,
  "kept-starts": 11,
  "leaving-causes": 11,
  "event-fields": 11,
  "completed-jobs": 11,
  "systemd-spellings": 11,
  "dry-run": 11,
  "pinned-images": 11,
  "project-storage": 12,
  "machine-platforms": 12,
  "apply-admission": 12,
  "replica-checks": 12,
  "earlier-definitions": 12,
  "restore-points": 12,
  "pull-policy": 12,
  "crash-events": 12,
  "reason-fields": 12,
  "supplied-programs": 12,
  "earlier-failures": 12,
  "slow-starts": 12,
  "sync-volumes": 12,
  "volume-creation": 13,
  incidents: 13,
  "pool-interval": 13,
  "default-storage": 13,
  "tunnel-prefix": 13,
  "lost-writes": 13,
  "loss-during-lease": 13,
  repairs: 13,
  "replica-moves": 13,
  "volume-disk-errors": 13,
  "proxy-authority": 13,
  "unfinished-rollbacks": 13,
  "supplied-compose-script": 13,
  "shortened-delay": 14,
  "transfer-rate": 14,
  "snapshot-deletions": 14,
  "compared-writes": 14,
  "data-owners": 14,
  "kept-definitions": 14,
  "pinned-mounts": 14,
  "dated-silence": 14,
  "steady-runs": 14,
  "return-order": 15,
  "partial-comparisons": 15,
  "endless-holds": 15,
  "undated-outages": 15,
  "globals-of-dead-machines": 15,
  "dated-fences": 15,
  "former-machines": 16,
  "drained-removal": 16,
  "uncertain-outages": 16,
  "failures-per-standby": 16,
  "unit-requests": 16,
  memory: 16,
  "fence-reboots": 16,
  "pulled-in-stops": 17,
  "plain-enrolment": 17,
  "public-addresses": 17,
  "restored-disks": 17,
  "changed-addresses": 17,
  "other-stops": 18,
  "measured-ages": 18,
  "moved-machines": 18,
  "interrupted-handlers": 18,
  "kept-jobs": 18,
} as const;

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
