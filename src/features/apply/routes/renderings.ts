// The endpoints with which flotillactl records and recognizes the inputs of rendered units; see ../commands/renderings.ts.

import { z } from "zod";
import { revision, unitName } from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import { confirmed, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { includes } from "../../../core/cluster/credentials.ts";
import { proposeInTurn } from "../../../core/leader/requests/requests.ts";
import { claimedName, isRecorded } from "../state.ts";

const body = z.strictObject({
  renderings: z.array(
    z.strictObject({
      name: unitName,
      digest: z
        .string()
        .regex(/^[\da-f]{64}$/)
        .describe("of the unit's text and the inputs from which it was rendered"),
    }),
  ),
});

export const renderingRoutes = [
  route("POST /v1/renderings", "operate", {
    summary: "Record from which inputs these units were rendered",
    body,
    answer: revisionAnswer,
    handle: async ({ leading, body: { renderings }, key }) => {
      const { leader } = leading;
      if (renderings.every((one) => isRecorded(leader.view.state, one))) return revisionOf(leading);

      return revisionAfter(
        leading,
        proposeInTurn(leader, key, () => ({ kind: "record-renderings", renderings })),
      );
    },
  }),
  route("POST /v1/renderings/check", "read", {
    summary: "Check which of these renderings are recorded, without changing anything",
    isKeyless: true,
    body,
    answer: z.strictObject({
      revision,
      recorded: z.array(unitName).describe("units of Compose projects are named only to an operator"),
    }),
    handle: async ({ leading, body: { renderings }, role }) => {
      await confirmed(leading);
      const { state } = leading.leader.view;

      // The inputs of a project include its secrets, so the answer would confirm a guess.
      const mayAsk = (name: string): boolean =>
        includes(role, "operate") || state.units.get(name)?.text.includes("\nX-ComposeProject=") === false;

      // `scale` creates instances without rendering them.
      const recorded = renderings.filter(({ name, digest }) =>
        [name, claimedName(name)].some((one) => mayAsk(one) && isRecorded(state, { name: one, digest })),
      );

      return { ...revisionOf(leading), recorded: recorded.map(({ name }) => name) };
    },
  }),
];
