// The endpoints with which flotillactl begins, renews and ends an apply. ../controller.ts serves them, and admits one
// apply at a time for each unit.

import { z } from "zod";
import { instant, revision, unitName } from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { confirmed, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { proposeInTurn } from "../../../core/leader/requests/requests.ts";
import { FlotillaError } from "../../../util/error.ts";

const namedUnits = z.strictObject({ names: z.array(unitName).min(1) });

const origin = z.strictObject({
  operator: z.string().max(512).describe("who runs the apply: `user@host`"),
  directory: z.string().max(4096),
});

export const admissionRoutes = [
  route("POST /v1/applies", "operate", {
    summary: "Begin an apply, unless another one with some of its units is in progress",
    body: origin.extend({
      id: z.uuid().describe("each change of the apply carries this ID in the header Flotilla-Apply"),
      units: z.array(unitName).describe("its units, with templates in place of their instances"),
      isTakingOver: z.boolean().describe("supersede other applies, and allow running jobs to be interrupted"),
    }),
    answer: z.strictObject({
      revision,
      rival: origin
        .extend({ startedAt: instant })
        .nullable()
        .describe("the apply to wait for; null if this one is admitted"),
    }),
    handle: async ({ leading, body }) => {
      const rival = await leading.leader.applies.begin(body);
      if (!rival) return { ...revisionOf(leading), rival: null };

      const { operator, directory } = rival;
      const startedAt = new Date(rival.startedAt).toISOString();
      return { ...revisionOf(leading), rival: { operator, directory, startedAt } };
    },
  }),
  route("POST /v1/applies/:id/renew", "operate", {
    summary: "Report that an apply is alive; after 15 s of silence, another one can supersede it",
    answer: z.strictObject({
      revision,
      migrations: z.array(unitName).describe("the migrations among its units that have not finished"),
    }),
    handle: async ({ leading, path }) => {
      await confirmed(leading);
      return { ...revisionOf(leading), migrations: leading.leader.applies.renew(path.id) };
    },
  }),
  route("POST /v1/applies/:id/keep", "operate", {
    summary: "Keep the definitions of these units, with their secrets, until the apply ends",
    body: namedUnits,
    answer: revisionAnswer,
    handle: ({ leading, path: { id }, body: { names }, key }) =>
      revisionAfter(
        leading,
        proposeInTurn(leading.leader, key, () => ({ kind: "apply-keep", id, names })),
      ),
  }),
  route("POST /v1/applies/:id/restore", "operate", {
    summary: "Submit kept definitions again, without starting the units",
    body: namedUnits,
    answer: revisionAnswer,
    handle: async ({ leading, path, body, key }) => {
      const kept = leading.leader.view.state.applies.get(path.id)?.kept;
      const units = [...new Set(body.names)].map((name) => {
        const unit = kept?.find((one) => one.name === name);
        if (!unit) throw new FlotillaError("unit-not-found", `the apply has not kept ${name}`);
        return unit;
      });

      await leading.requests.submit(units, { desired: undefined, replace: true }, key);
      return revisionOf(leading);
    },
  }),
  route("DELETE /v1/applies/:id", "operate", {
    summary: "End an apply",
    answer: revisionAnswer,
    handle: ({ leading, path }) => revisionAfter(leading, leading.leader.applies.finish(path.id)),
  }),
];

export const aroundChange: NonNullable<RouteHooks["aroundChange"]> = ({ leading, request, key }, work) => {
  const id = request.headers["flotilla-apply"];
  return typeof id === "string" ? leading.leader.applies.serve(id, key, work) : work();
};
