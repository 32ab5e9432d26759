import { z } from "zod";
import { machineRef, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { confirmed, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { driftIn, pushAgain } from "./drift-view.ts";

const driftAnswer = z.strictObject({
  revision,
  drifts: z
    .array(
      z.strictObject({
        unit: z.string(),
        machine: machineRef,
        kind: z
          .enum(["file", "override", "masked", "not-loaded", "stopped", "started"])
          .describe(
            "`file`: an installed file was modified or removed; `override`: a local file overrides the unit; `masked`: the unit is masked; `not-loaded`: systemd has not reloaded the files; `stopped`, `started`: the unit changed state outside the cluster's control",
          ),
        path: z.string().optional().describe("the affected file"),
        message: z.string(),
        pushed: z.string().optional().describe("the text that the cluster installed; absent for a secret"),
        found: z.string().optional().describe("the text found on the machine; absent for a secret"),
      }),
    )
    .describe("differences between the machines and the cluster state"),
  unreached: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("machines that could not be checked"),
});
const repairRequest = z.strictObject({
  names: z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX),
});
export type DriftAnswer = Of<typeof driftAnswer>;

export const driftRoutes = [
  route("GET /v1/drift", "operate", {
    summary: "Compare the machines with the cluster state",
    answer: driftAnswer,
    handle: async ({ leading }) => {
      const { leader, machineRequests } = leading;
      return { ...revisionOf(leading), ...(await driftIn(leader, machineRequests.survey)) };
    },
  }),
  route("POST /v1/drift", "operate", {
    summary: "Reinstall the modified files of these units, and return the drift that was found",
    body: repairRequest,
    answer: driftAnswer,
    handle: async ({ leading, body }) => {
      await confirmed(leading);
      const { leader, machineRequests } = leading;
      const { drifts, unreached } = await driftIn(leader, machineRequests.survey);
      const meant = drifts.filter(({ unit }) => body.names.includes(unit));
      pushAgain(leader, meant);
      return { ...revisionOf(leading), drifts: meant, unreached };
    },
  }),
];
