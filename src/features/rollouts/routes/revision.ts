import { z } from "zod";
import { flag, instant, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { fileView } from "../../../api/contract/unit.ts";
import { revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { hideValues } from "../../../api/views/unit-cache.ts";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import { FlotillaError } from "../../../util/error.ts";
import { requestRollback } from "../requests/rollback.ts";
import { type KnownRevision, presentRevision, previousOf, revisionsOf } from "../state/revisions.ts";

const number = z.int().min(1);

const revisionsQuery = z.object({ text: flag.default(false).describe("1: include the unit files") });
const revisionView = z.strictObject({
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

export const revisionRoutes = [
  route("GET /v1/units/:name/revisions", "read", {
    summary: "List the revisions of a unit and their status",
    query: revisionsQuery,
    answer: revisionsAnswer,
    handle: async ({ leading, path: { name }, query: { text }, isAnybody }) => {
      const { state } = leading.leader.view;
      const record = state.units.get(name);
      if (!record) throw new FlotillaError("unit-not-found", `no such unit: ${name}`);
      const revisions = revisionsOf(state, record);
      const textOf = isAnybody ? publicText : wholeText;
      return {
        ...revisionOf(leading),
        unit: name,
        previous: previousOf(revisions)?.number ?? null,
        revisions: revisions.map((one) => ({
          ...viewRevision(one, record),
          ...(text ? textOf(one, revisions) : {}),
        })),
      };
    },
  }),
  route("POST /v1/rollback", "operate", {
    summary: "Roll units back to earlier revisions, atomically",
    body: rollbackRequest,
    answer: rollbackAnswer,
    handle: async ({ leading, body: { units }, key }) => {
      await requestRollback(leading.requests, units, key);
      const { state } = leading.leader.view;
      const numbers = units.flatMap(({ name }) => {
        const record = state.units.get(name);
        return record ? { name, number: presentRevision(state, record).number } : [];
      });
      return { ...revisionOf(leading), units: numbers };
    },
  }),
];

function viewRevision(
  { number, at, contents, isPresent, notKept }: KnownRevision,
  { trial }: UnitRecord,
): RevisionView {
  return {
    number,
    since: at === null ? null : new Date(at).toISOString(),
    hash: contents.hash,
    status: isPresent ? (trial ? "trial" : "current") : notKept === undefined ? "former" : "not-kept",
    reason: notKept ?? null,
  };
}

/**
 * The contents without secrets. A file that is secret in one revision is hidden in all of them: it may have become one because
 * nobody should read it. Which revisions have the same secret is said, because a difference would hide it otherwise.
 */
function wholeText(
  { contents: { text, files } }: KnownRevision,
  revisions: readonly KnownRevision[],
): Pick<RevisionView, "text" | "files"> {
  const isSame = (one: Attachment) => (other: Attachment) =>
    one.kind === other.kind && one.name === other.name;
  const view = (file: Attachment): NonNullable<RevisionView["files"]>[number] => {
    const all = revisions.map(({ number, contents }) => ({
      number,
      file: contents.files?.find(isSame(file)),
    }));
    if (!all.some((one) => one.file?.isSecret)) return file;
    const { text: secret, ...shown } = file;
    return { ...shown, isSecret: true, sameAs: all.find((one) => one.file?.text === secret)?.number };
  };
  return { text, ...(files ? { files: files.map(view) } : {}) };
}

/** For callers that may not see secrets. */
const publicText = ({ contents }: KnownRevision): Pick<RevisionView, "text"> => ({
  text: hideValues(contents.text),
});
