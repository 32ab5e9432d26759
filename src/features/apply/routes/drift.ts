import { confirmed, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { driftAnswer, repairRequest } from "./drift-contract.ts";
import { driftIn, pushAgain } from "./drift-view.ts";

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
