import type { RouteHooks } from "../../../api/hooks.ts";
import { route } from "../../../api/server/route.ts";
import { quadletAnswer, quadletRequest } from "./contract.ts";

const routes = [
  route("POST /v1/quadlet", "operate", {
    summary: "Generate services from Quadlet files with podman on a machine, without changing anything",
    body: quadletRequest,
    answer: quadletAnswer,
    handle: ({ leading, body }) => leading.machineRequests.quadlet(leading.leader, body.files),
  }),
];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly containers: typeof routes;
  }
}
