// The endpoint for a switchover, which makes another instance of a replica set its primary on a user's request.

import { z } from "zod";
import { acceptDataLoss, revision, unitName } from "../../../api/contract/common.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { requestElection, switchoverRequest } from "../requests.ts";

const switchoverBody = z.strictObject({
  to: unitName.optional().describe("the instance to promote; default: the standby with the least lag"),
  acceptDataLoss,
});

const switchoverAnswer = z.strictObject({
  revision,
  to: unitName.describe("the instance that is being promoted"),
  isChanged: z.boolean().describe("false if it was the primary already"),
});

const routes = [
  route("POST /v1/replica-sets/:name/switchover", "operate", {
    summary: "Make another instance of a replica set its primary",
    body: switchoverBody,
    answer: switchoverAnswer,
    handle: async ({ leading, path: { name }, body: { to, acceptDataLoss = false }, key }) => {
      const { replicaSets } = leading.leader.view.state;
      const before = replicaSets.get(name)?.epoch;
      await requestElection(leading.requests, name, (now) => switchoverRequest(now, to, acceptDataLoss), key);

      const { epoch, election, primary } = replicaSets.get(name) ?? {};
      const isChanged = epoch !== before || leading.leader.view.state.answers.has(key);
      return { ...revisionOf(leading), to: election?.target ?? to ?? primary ?? "", isChanged };
    },
  }),
];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly replicaSets: typeof routes;
  }
}
