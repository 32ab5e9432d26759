// The endpoints that move artifacts between a client and the machines. The client first asks for the delivery of its
// units' artifacts, and uploads in pieces whichever files the answer names as missing.

import { z } from "zod";
import { machineRef } from "../../api/contract/common.ts";
import { submitRequest } from "../../api/contract/unit.ts";
import type { RouteHooks } from "../../api/hooks.ts";
import { machineRefOf } from "../../api/routes/leading.ts";
import { Reply, route } from "../../api/server/route.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { FlotillaError } from "../../util/error.ts";
import { sourceOf } from "./decisions/delivery.ts";
import { deliverArtifacts, refusalOf } from "./requests.ts";

const deliveryRequest = z.strictObject({ units: submitRequest.shape.units });

const deliveryAnswer = z.strictObject({
  artifacts: z.array(
    z.strictObject({
      hash: z.string().describe("the SHA-256 checksum of the file"),
      uploadTo: machineRef
        .nullable()
        .describe("the machine to which the file must be uploaded; null if the cluster has it"),
      pending: z
        .array(machineRef)
        .describe("the machines that have yet to receive the file; repeat the request until there is none"),
    }),
  ),
});

const bytes = z.coerce.number().int().min(0);

const uploadQuery = z.object({
  machine: z.string().describe("the machine ID from `uploadTo`"),
  size: bytes.describe("the size of the whole file"),
  offset: bytes.describe("the position of the piece in the request body; send the pieces in order"),
  upload: z
    .uuid()
    .optional()
    .describe(
      "a UUID that all pieces share; the leader then streams them to several machines at once. After the error `upload-lost`, begin again with a new UUID",
    ),
});

const uploadAnswer = z.strictObject({
  upload: z
    .string()
    .optional()
    .describe("the UUID from the request, if the piece was streamed; such a piece may not be stored yet"),
});

/** Short, so that clients can show progress. */
const WAIT_MS = 1_000;

const routes = [
  route("POST /v1/artifacts", "operate", {
    summary: "Copy the artifacts of units to the eligible machines, before the units are submitted",
    body: deliveryRequest,
    answer: deliveryAnswer,
    handle: async ({ leading, body }) => ({
      artifacts: (await deliverArtifacts(leading.leader, body.units, WAIT_MS)).map(
        ({ hash, uploadTo, pending }) => ({
          hash,
          uploadTo: uploadTo === null ? null : machineRefOf(leading, uploadTo),
          pending: pending.map((id) => machineRefOf(leading, id)),
        }),
      ),
    }),
  }),
  route("POST /v1/artifacts/:hash", "operate", {
    summary: "Upload a piece of an artifact as the request body",
    query: uploadQuery,
    answer: uploadAnswer,
    handle: async ({ leading, path, query: { machine, size, offset, upload }, request: { raw } }) => {
      const { artifacts, uploads } = leading.leader;
      const hash = checked(path.hash);

      if (offset + raw.length > size) {
        throw new FlotillaError("request-invalid", "the piece ends after the end of the file");
      }

      artifacts.uses.reserve(hash);

      const refuse = async (error: unknown): Promise<never> => {
        // The end of a term closes all connections, and the next leader continues.
        await leading.leader.confirm();
        throw refusalOf(error, machine);
      };

      if (upload !== undefined) {
        if (await uploads.add({ id: upload, hash, size, machine }, offset, raw).catch(refuse)) {
          return { upload };
        }

        throw new FlotillaError(
          "upload-lost",
          `the leader does not have the pieces before offset ${offset}`,
          {
            hint: "upload the file again from its beginning, with a new UUID",
          },
        );
      }

      await artifacts.storeOf(machine).write(hash, size, offset, raw).catch(refuse);
      if (offset + raw.length === size) artifacts.retry(hash, machine);
      return {};
    },
  }),
  route("GET /v1/artifacts/:hash", "operate", {
    summary: "Download an artifact",
    answer: "text",
    handle: ({ leading, path }) =>
      new Reply(200, piecesOf(leading.leader, checked(path.hash)), {
        "Content-Type": "application/octet-stream",
      }),
  }),
];

export const hooks: RouteHooks = { routes };

declare module "../../api/hooks.ts" {
  interface RouteLists {
    readonly artifacts: typeof routes;
  }
}

/** The hash becomes part of a path on the machines. */
function checked(hash: string): string {
  if (/^[\da-f]{64}$/.test(hash)) return hash;
  throw new FlotillaError("request-invalid", `${hash} is not a SHA-256 checksum`);
}

async function* piecesOf({ artifacts }: Leader, hash: string): AsyncGenerator<Buffer> {
  const source = sourceOf(artifacts.facts().artifactsByMachine, hash);
  if (!source) {
    throw new FlotillaError("artifact-missing", `no reachable machine has the artifact sha256:${hash}`);
  }

  yield* artifacts.storeOf(source.from).read(hash, source.size);
}
