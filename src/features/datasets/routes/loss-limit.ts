// The endpoints that read and set how much a failover may lose, if a service does not say so itself.

import { z } from "zod";
import { route } from "../../../api/server/route.ts";
import { proposeRequest } from "../../../core/leader/requests/requests.ts";
import { isLossLimit, lossLimitForms } from "../options/loss-limit.ts";

const setting = z.strictObject({
  limit: z
    .string()
    .refine(isLossLimit, `must be ${lossLimitForms}`)
    .nullable()
    .describe("a value of MaxDataLoss=; with null, such services wait for their machine"),
});

export const lossLimitRoutes = [
  route("GET /v1/max-data-loss", "read", {
    summary: "Get the data loss limit of services with snapshots that state none",
    answer: setting,
    handle: async ({ leading }) => ({ limit: leading.leader.view.state.maxDataLoss }),
  }),
  route("POST /v1/max-data-loss", "admin", {
    summary: "Change the data loss limit of services with snapshots that state none",
    body: setting,
    answer: setting,
    handle: async ({ leading, body, key }) => {
      await proposeRequest(leading.leader, { kind: "set-max-data-loss", ...body }, key);
      return body;
    },
  }),
];
