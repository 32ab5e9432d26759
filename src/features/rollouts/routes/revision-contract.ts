import { z } from "zod";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { fileView } from "../../../api/contract/unit.ts";
import { flag, instant, type Of, revision, unitName } from "../../../api/contract/words.ts";

// The part of the contract about what units ran with before.

const number = z.int().min(1);

export const revisionsQuery = z.object({ text: flag.default(false).describe("1: include the unit files") });
export const revisionView = z.strictObject({
  number: number.describe("the revision number, starting at 1; a rollback creates a new number"),
  since: instant
    .nullable()
    .describe(
      "when the revision became current; null if it has not been started yet or the time was not recorded",
    ),
  hash: z.string().describe("the SHA-1 hash, as computed by fleet"),
  status: z
    .enum(["current", "trial", "former", "not-kept"])
    .describe(
      "`trial`: current, and still being verified; `not-kept`: rolled back or replaced before it was verified",
    ),
  reason: z.string().nullable().describe("why the revision was not kept"),
  text: z.string().optional().describe("the unit file"),
  files: z
    .array(
      fileView.extend({
        sameAs: number
          .optional()
          .describe("for a secret: the first listed revision in which it has the same value"),
      }),
    )
    .optional()
    .describe("drop-ins and files; present together with `text`, if there are any"),
});
export const revisionsAnswer = z.strictObject({
  revision,
  unit: unitName,
  previous: number
    .nullable()
    .describe("the revision that a rollback would restore; null if there is no such revision"),
  revisions: z.array(revisionView).describe("the last ten revisions, oldest first"),
});

export const rollbackRequest = z.strictObject({
  units: z
    .array(
      z.strictObject({
        name: unitName,
        to: number.optional().describe("a revision number; default: the revision that the unit ran before"),
        of: unitName
          .optional()
          .describe("the unit whose revision is restored, such as an instance for its template"),
      }),
    )
    .min(1)
    .max(UNITS_PER_REQUEST_MAX),
});
export const rollbackAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({ name: unitName, number: number.describe("the unit's new revision number") }),
  ),
});

export type RevisionView = Of<typeof revisionView>;
export type RevisionsAnswer = Of<typeof revisionsAnswer>;
