import { z } from "zod";
import { submitRequest } from "../../../api/contract/unit.ts";
import { machineRef } from "../../../api/contract/words.ts";

export const deliveryRequest = z.strictObject({ units: submitRequest.shape.units });
export const deliveryAnswer = z.strictObject({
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
export const uploadQuery = z.object({
  machine: z.string().describe("the machine ID from `uploadTo`"),
  size: bytes.describe("the size of the whole file"),
  offset: bytes.describe("the position of the piece in the request body; send the pieces in order"),
});
