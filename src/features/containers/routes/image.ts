// The endpoints for container images. One has a machine pull an image, which then reaches the others as artifacts. The
// others read and set the default pull policy.

import { z } from "zod";
import { machineRef } from "../../../api/contract/common.ts";
import { submitRequest } from "../../../api/contract/unit.ts";
import { machineRefOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { proposeRequest } from "../../../core/leader/requests/requests.ts";
import { resolveImage } from "../requests/image.ts";
import { pullPolicies } from "../state.ts";

const image = z.strictObject({
  id: z.string().describe("the SHA-256 checksum of the image's configuration"),
  layers: z.array(z.string()).describe("the SHA-256 checksums of its uncompressed layers"),
  volumes: z.array(z.string()).optional().describe("the paths of its VOLUME instructions, if it has any"),
});

const failure = z.strictObject({
  message: z.string().describe("why Podman could not pull the image"),
  isUnreachable: z.boolean().describe("whether the registry did not answer, as opposed to refusing"),
  isOnMachine: z.boolean().describe("whether the machine has an image of that name by other means"),
});

export const imageRoute = route("POST /v1/images", "operate", {
  summary: "Pull the image of a generated service on one machine, and store it there as artifacts",
  isKeyless: true,
  body: z.strictObject({ unit: submitRequest.shape.units.element }),
  answer: z.strictObject({
    machine: machineRef.describe("the machine that asked the registry"),
    result: z.union([image, failure]),
  }),
  handle: async ({ leading, body }) => {
    const { machine, result } = await resolveImage(leading.leader, body.unit);
    return { machine: machineRefOf(leading, machine), result };
  },
});

const pullPolicy = z.strictObject({
  policy: z
    .enum(pullPolicies)
    .describe("`always`: clients follow a moved tag; `missing`: they keep a pinned image"),
});

export const pullPolicyRoutes = [
  route("GET /v1/pull-policy", "read", {
    summary: "Get the default pull policy of containers",
    answer: pullPolicy,
    handle: async ({ leading }) => ({ policy: leading.leader.view.state.pullPolicy }),
  }),
  route("POST /v1/pull-policy", "admin", {
    summary: "Change the default pull policy of containers",
    body: pullPolicy,
    answer: pullPolicy,
    handle: async ({ leading, body, key }) => {
      await proposeRequest(leading.leader, { kind: "set-pull-policy", ...body }, key);
      return body;
    },
  }),
];
