// A log is not compacted at an upgrade, so a member that starts may replay entries that were written below the floor.
// A handler must treat each entry as it did then. Otherwise the log opens with other placements, and without an error.
// Only handlers may import this module: all other code runs at the floor or above.

/** The format that introduced each change in the behaviour of a handler, up to the floor. */
const changedIn = {
  "newest-data": 4,
  "removed-machines": 4,
  "volume-holder": 6,
  revisions: 6,
  datasets: 7,
  "reworded-events": 8,
  "kept-starts": 11,
  "leaving-causes": 11,
  "event-fields": 11,
  "completed-jobs": 11,
  "earlier-definitions": 12,
  "earlier-failures": 12,
  "volume-creation": 13,
  incidents: 13,
  "lost-writes": 13,
  "loss-during-lease": 13,
  "volume-disk-errors": 13,
  "compared-writes": 14,
  "data-owners": 14,
  "return-order": 15,
  "partial-comparisons": 15,
  "undated-outages": 15,
  "globals-of-dead-machines": 15,
  "former-machines": 16,
  "uncertain-outages": 16,
  "failures-per-standby": 16,
  "unit-requests": 16,
  "plain-enrolment": 17,
  "restored-disks": 17,
  "changed-addresses": 17,
  "measured-ages": 18,
} as const;

/** Whether the change applies to the entry that is being applied to `state`. */
export const inForce = (state: { readonly format: number }, change: keyof typeof changedIn): boolean =>
  state.format >= changedIn[change];
