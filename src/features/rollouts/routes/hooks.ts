// The endpoints for revisions, rollbacks and rollouts. An earlier revision may contain secrets, so its text is shown
// without their values. ../requests.ts validates the requests that change something.

import { z } from "zod";
import {
  acceptDataLoss,
  flag,
  instant,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/common.ts";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import {
  filesVersion,
  fileView,
  releaseFailure,
  restartRequest,
  revisionAnswer,
  submitAnswer,
  submitRequest,
} from "../../../api/contract/unit.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { type Leading, machineRefOf, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { withFileWarnings } from "../../../api/routes/unit.ts";
import { route } from "../../../api/server/route.ts";
import { hideValues } from "../../../api/views/unit-cache.ts";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { verifyGiven } from "../../../core/leader/requests/verification.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import { FlotillaError } from "../../../util/error.ts";
import { replacedUnitOf } from "../decisions/hooks.ts";
import { requestRollback, requestRollout } from "../requests.ts";
import { type KnownRevision, presentRevision, previousOf, revisionsOf } from "../state/revisions.ts";
import { isRestart, isUnderWay, type Rollout, type RolloutStep } from "../state/rollouts.ts";
import { restorePointRoutes } from "./restore-points.ts";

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
    z.strictObject({
      name: unitName,
      number: number.describe("the unit's new revision number"),
      filesVersion,
    }),
  ),
});

export type RevisionView = Of<typeof revisionView>;
export type RevisionsAnswer = Of<typeof revisionsAnswer>;

const rolloutRequest = z.union([
  z.strictObject({ units: submitRequest.shape.units, acceptDataLoss }),
  z.strictObject({ rollback: rollbackRequest.shape.units }),
  z.strictObject({ restart: restartRequest.shape.names }),
]);

const rolloutView = z.strictObject({
  name: unitName.describe("the template, or else the first unit"),
  id: z.int().describe("distinguishes the rollouts of one name"),
  kind: z.enum(["release", "restart"]),
  startedAt: instant,
  status: z
    .enum(["updating", "reverting", "completed", "failed"])
    .describe("`failed`: the rollout has ended, and the changed units were rolled back where possible"),
  reason: z.string().nullable().describe("why the rollout is being reverted or has failed"),
  cause: releaseFailure.optional(),
  units: z.array(unitName),
  steps: z
    .array(
      z.strictObject({
        units: z.array(unitName),
        machine: machineRef.nullable().describe("for a global unit: the machine of this step"),
        status: z
          .enum(["pending", "draining", "verifying", "done", "skipped", "rolled-back"])
          .describe("`skipped`: no machine was available; the units get the change when they next start"),
      }),
    )
    .describe("in order; once the rollout is reverted, the steps of the rollback"),
  replaced: unitName.optional().describe("while it is updating: a unit that another command has replaced"),
  waitsFor: z.array(unitName).describe("the units in After=, while the first step waits for them"),
});

const rolloutsAnswer = z.strictObject({
  revision,
  rollouts: z.array(rolloutView).describe("the current or last rollout of each name, oldest first"),
});

const rolloutAnswer = submitAnswer.extend({
  rollout: rolloutView.nullable().describe("null if no unit differs"),
});

export type RolloutView = Of<typeof rolloutView>;

const routes = [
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
        return record
          ? { name, number: presentRevision(state, record).number, filesVersion: record.filesVersion }
          : [];
      });

      return { ...revisionOf(leading), units: numbers };
    },
  }),
  ...restorePointRoutes,
  route("GET /v1/rollouts", "read", {
    summary: "List the current and the most recent rollouts",
    answer: rolloutsAnswer,
    handle: async ({ leading }) => {
      const all = [...leading.leader.view.state.rollouts.values()].sort((a, b) => a.id - b.id);
      return { ...revisionOf(leading), rollouts: all.map((rollout) => viewRollout(leading, rollout)) };
    },
  }),
  route("POST /v1/rollouts", "operate", {
    summary: "Replace, roll back or restart units one at a time",
    body: rolloutRequest,
    answer: rolloutAnswer,
    handle: async ({ leading, body, key }) => {
      const warnings = "units" in body ? await verifyGiven(leading.leader, body.units) : [];
      const { name, units } = await requestRollout(leading.requests, body, key);
      const rollout = leading.leader.view.state.rollouts.get(name ?? "");

      return {
        ...revisionOf(leading),
        units: withFileWarnings(units, warnings),
        rollout: rollout ? viewRollout(leading, rollout) : null,
      };
    },
  }),
  route("DELETE /v1/rollouts/:name", "operate", {
    summary: "Cancel a rollout and roll back the units that it has changed",
    answer: revisionAnswer,
    handle: ({ leading, path, key }) =>
      revisionAfter(leading, leading.leader.rollouts.cancel(path.name, key)),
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
 * The definition without the values of secrets. A file that is secret in one revision is hidden in all of them, because it
 * may have been made secret after the fact. `sameAs` lets a diff show that a secret has changed.
 */
function wholeText(
  { contents: { text, files } }: KnownRevision,
  revisions: readonly KnownRevision[],
): Pick<RevisionView, "text" | "files"> {
  const isSameFile = (one: Attachment) => (other: Attachment) =>
    one.kind === other.kind && one.name === other.name;

  const view = (file: Attachment): NonNullable<RevisionView["files"]>[number] => {
    const all = revisions.map(({ number, contents }) => ({
      number,
      file: contents.files?.find(isSameFile(file)),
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

function viewRollout(leading: Leading, rollout: Rollout): RolloutView {
  const { name, id, phase, reason, units, position, stage } = rollout;
  const records = leading.leader.view.state.units;
  const isWaiting = isUnderWay(rollout) && stage === "waiting";
  const current = isUnderWay(rollout) && stage !== "waiting" ? stage : "pending";

  const statusOf = (step: RolloutStep, index: number): RolloutView["steps"][number]["status"] => {
    if (index >= position) return index === position ? current : "pending";
    if (step.isSkipped) return "skipped";

    const isUndone = reason === null && step.wasDown && step.units.some((unit) => records.get(unit)?.undone);
    return isUndone ? "rolled-back" : "done";
  };

  return {
    ...{ name, id, reason, units, status: phase },
    ...(rollout.cause && { cause: rollout.cause }),
    kind: isRestart(rollout) ? "restart" : "release",
    startedAt: new Date(rollout.startedAt).toISOString(),
    steps: rollout.steps.map((step, index) => ({
      units: step.units,
      machine: step.machine === undefined ? null : machineRefOf(leading, step.machine),
      status: statusOf(step, index),
    })),
    replaced: replacedUnitOf(leading.leader.view, rollout),
    waitsFor: isWaiting ? rollout.prerequisites.map(({ unit }) => unit) : [],
  };
}

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly rollouts: typeof routes;
  }
}

export const hooks: RouteHooks = { routes };
