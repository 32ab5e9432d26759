import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

/** The decisions of release 0.12.0, which compared dates of wall clocks as they were recorded. */
const datesAsRecorded = [
  ["features/datasets/controller/leader-clock.ts", "!isDue(next)", "true"],
  ["features/datasets/state/dataset.ts", "at > limit + STEP_MS_MIN", "false"],
  ["features/datasets/decisions/replication.ts", "isNumbered && { number: copy.number }", "undefined"],
] as const;

export const clockMutants: Readonly<Record<string, Mutant>> = {
  "future-backup-trusted": ofScene(
    "corrected-clock",
    edit("a corrected clock does not switch MaxDataLoss= off", violations.oldData, ...datesAsRecorded),
  ),
  "future-standby-trusted": ofScene(
    "standby-from-the-future",
    edit("a standby that was chosen under a fast clock counts", /no backup counts/, ...datesAsRecorded),
  ),
  "former-clock-ignored": ofScene(
    "late-successor",
    edit("a new leader measures its clock against the former one", /lost_acks|false_reports/, [
      "features/datasets/state/leader-clock.ts",
      "const ms = stepOf(state, term, read);",
      "const ms = own ? stepOf(state, term, read) : 0;",
    ]),
  ),
};
