import { z } from "zod";
import { revision } from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { releaseVolume } from "../requests.ts";
import { volumeView } from "./contract.ts";
import { viewVolumes } from "./view.ts";

const volumesAnswer = z.strictObject({ revision, volumes: z.array(volumeView) });
export const releaseVolumeRequest = z.strictObject({
  /** The owner that the operator saw. If the owner has changed since, the volume is not released. */
  owner: z.string().min(1).max(256),
  /** Who confirms that the owner is dead, for the event log. */
  operator: z.string().min(1).max(256),
});

const routes = [
  route("GET /v1/volumes", "read", {
    summary: "List volumes with their access mode, owner and state",
    answer: volumesAnswer,
    handle: async ({ leading }) => ({ ...revisionOf(leading), volumes: viewVolumes(leading.leader) }),
  }),
  route("POST /v1/volumes/:name/release", "admin", {
    summary: "Manually confirm that the owner of a volume is dead",
    body: releaseVolumeRequest,
    answer: revisionAnswer,
    handle: ({ leading, path, body: { owner, operator }, key }) =>
      revisionAfter(leading, releaseVolume(leading.requests, path.name, owner, operator, key)),
  }),
];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly volumes: typeof routes;
  }
}
