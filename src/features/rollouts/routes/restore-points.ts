// The endpoints that take a snapshot of a service's data before a release, and that return to it for `flotillactl
// rollback --data`. ../decisions/restore-points.ts says which datasets and units are involved.

import { z } from "zod";
import { instant, type Of, unitName } from "../../../api/contract/common.ts";
import { confirmed } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { hooksOf } from "../../../core/feature.ts";
import { supports } from "../../../core/format.ts";
import { statusOn } from "../../../core/leader/decisions/status.ts";
import { refuseUnstartable } from "../../../core/leader/requests/checks.ts";
import { proposeRequest, requestSubmission } from "../../../core/leader/requests/requests.ts";
import { submitUnits } from "../../../core/leader/requests/submit.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { checkRoomForRewrite, takeSnapshot } from "../../datasets/controller/pins.ts";
import { datasetsOfRelease, isReleaseUnfinished, planDataRollback } from "../decisions/restore-points.ts";
import { pointsOf } from "../state/restore-points.ts";

const snapshotView = z.strictObject({ id: z.string(), time: instant });
const owner = unitName.describe("the service that owns the dataset");

const releaseRequest = z.strictObject({
  units: z
    .array(
      z.strictObject({
        name: unitName,
        uses: z.array(z.string()).describe("the units whose data it may change"),
        isOptional: z.boolean().optional().describe("it may be released even if no snapshot can be taken"),
      }),
    )
    .describe("the units that are about to be added or changed"),
  limitS: z.int().min(1).max(86_400).default(600).describe("timeout of a snapshot in seconds"),
});

const releaseAnswer = z.strictObject({
  datasets: z.array(
    z.strictObject({
      unit: owner,
      snapshot: snapshotView.nullable(),
      problem: z
        .string()
        .nullable()
        .describe("why no new snapshot was taken; `snapshot` is then an earlier one"),
      warning: z.string().optional().describe("why the snapshot may not outlast a migration"),
    }),
  ),
});

const dataRollbackRequest = z.strictObject({
  unit: unitName,
  to: z.int().min(1).optional().describe("a revision number; default: the start of the last release"),
  release: z.int().optional().describe("from an earlier answer: restore the definitions of that plan"),
  isUnfinished: z
    .boolean()
    .optional()
    .describe("only record that the rollback was interrupted and has left its units stopped"),
});

const dataRollbackAnswer = z.strictObject({
  release: z.int(),
  snapshots: z.array(snapshotView.extend({ unit: owner, by: unitName.describe("the backup unit") })),
  changed: z.array(unitName).describe("the units that get an earlier definition"),
  stop: z.array(unitName).describe("the units to stop first"),
  start: z.array(unitName).describe("the units to start once the snapshots have been requested"),
  added: z.array(unitName).describe("the units that were added since, and remain stopped"),
  destroyed: z.array(unitName).describe("the units that were destroyed since, and do not return"),
});

export type DataRollbackView = Of<typeof dataRollbackAnswer>;

const withoutSnapshot = (service: string, problem: string): FlotillaError =>
  new FlotillaError(
    "release-unsaved",
    `the release could not be undone, because no snapshot of ${service} can be taken: ${problem}; nothing was changed`,
    {
      hint: `make flotillactl backup run ${service} succeed; a release that changes only its backup settings needs no snapshot`,
    },
  );

export const restorePointRoutes = [
  route("POST /v1/restore-points", "operate", {
    summary:
      "Take snapshots of the datasets that a release may change, and keep them with the present revisions",
    body: releaseRequest,
    answer: releaseAnswer,
    handle: async ({ leading, body, key }) => {
      await confirmed(leading);
      const { leader } = leading;
      const { view } = leader;

      const isDown = (unit: string): boolean =>
        !["ready", "completed"].includes(statusOn(leader.situation(), unit, view.homeOf(unit), leader).state);

      const attempts = await Promise.all(
        [...datasetsOfRelease(view, body.units)].map(async ([service, units]) => {
          const isKept = isReleaseUnfinished(view.state, service, isDown);

          // This comes first, so that the snapshot is as recent as possible.
          const warning = await checkRoomForRewrite(leader, service).catch(
            (error) => `cannot check the room for a migration of ${service}: ${describeError(error)}`,
          );

          const attempt = isKept
            ? {
                snapshot: pointsOf(view.state, service).at(-1)?.snapshot ?? null,
                problem: "its last release has not succeeded",
                isUnavoidable: true,
              }
            : await takeSnapshot(leader, service, body.limitS);

          return { service, units, isKept, warning, ...attempt };
        }),
      );

      // A release that was interrupted here does not take place.
      leader.clients.expectWaiting(key);

      const required = datasetsOfRelease(
        view,
        body.units.filter(({ isOptional }) => !isOptional),
      );
      const failed = attempts.find(
        (one) => one.problem !== null && !one.isUnavoidable && required.has(one.service),
      );
      if (failed && supports(view.state, "stopped-backups"))
        throw withoutSnapshot(failed.service, failed.problem ?? "");

      const datasets = attempts.map(({ service, units, isKept, snapshot }) => ({
        service,
        units,
        isKept,
        snapshot,
      }));
      if (datasets.length > 0) await proposeRequest(leader, { kind: "restore-points", datasets }, key);

      return {
        datasets: attempts.map(({ service, snapshot, problem, warning }) => ({
          unit: service,
          snapshot: snapshot && { id: snapshot.id, time: snapshot.time },
          problem,
          warning,
        })),
      };
    },
  }),
  route("POST /v1/restore-points/rollback", "operate", {
    summary: "Plan the return to the start of a release, or restore the definitions of that time",
    body: dataRollbackRequest,
    answer: dataRollbackAnswer,
    handle: async ({ leading, body, key }) => {
      await confirmed(leading);
      const { leader, requests } = leading;

      // The revision has another number once it is current again, so a repeated request must not look for it.
      const { definitions, snapshots, ...plan } = planDataRollback(
        leader.view,
        body.unit,
        body.to,
        body.release,
      );

      const given = [...definitions].map(([name, { text, files = [] }]) => ({ name, text, files }));
      const options = { desired: undefined, replace: true };
      if (body.release === undefined) await refuseUnstartable(leader, given, plan.start);

      if (body.isUnfinished) {
        await proposeRequest(
          leader,
          { kind: "unfinished-rollback", release: plan.release, units: plan.start },
          key,
        );
      } else if (given.length > 0 && body.release !== undefined) {
        await requestSubmission(requests, given, options, key);
      } else if (given.length > 0) {
        // A definition that is no longer valid, or whose image is gone, is refused before anything stops.
        for (const { beforeSubmit } of hooksOf("requests")) await beforeSubmit?.(leader, given);
        await leader.inTurn(() => submitUnits(leader, given, options, async () => []));
      }

      return {
        ...plan,
        snapshots: snapshots.map(({ machines: _, ...snapshot }) => snapshot),
        changed: [...definitions.keys()],
      };
    },
  }),
];
