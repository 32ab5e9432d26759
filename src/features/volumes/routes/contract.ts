// A volume as the API shows it. The schema also produces its entry in /v1/openapi.json.

import { z } from "zod";
import { machineRef, type Of, unitName } from "../../../api/contract/common.ts";

const volumeState = z.enum([
  "detached",
  "attaching",
  "attached",
  "mounting",
  "mounted",
  "unmounting",
  "detaching",
  "failed",
  "unknown",
]);

const copyView = z.strictObject({
  name: z.string().describe("the replica's location, as reported by the driver"),
  machine: machineRef.nullable().describe("the machine with that ID or address, if it is enrolled"),
  state: z
    .enum(["whole", "rebuilding", "away"])
    .describe("`whole`: in sync; `rebuilding`: being resynchronized; `away`: offline"),
  since: z.string().describe("when the replica was first seen in this state (RFC 3339)"),
  left: z
    .strictObject({ amount: z.number(), unit: z.enum(["entries", "bytes"]) })
    .nullable()
    .describe("the amount left to resynchronize, if the driver reports it"),
});

export const volumeView = z.strictObject({
  name: z.string().describe("the mount's Volume=, or its What= if no driver attaches the volume"),
  access: z.enum(["shared", "exclusive", "local"]),
  sharing: z
    .enum(["proven", "partly", "unproven"])
    .optional()
    .describe(
      "for a shared volume: whether the storage was verified to be the same on all machines (`proven`), on some (`partly`), or not at all (`unproven`)",
    ),
  driver: z.string().nullable(),
  owners: z
    .array(machineRef)
    .describe(
      "the machine on which the volume is placed; for a shared volume, the machines that have it mounted",
    ),
  unit: unitName.describe("the mount unit"),
  state: volumeState.describe(
    "for a volume without a driver, `detached` means not mounted; `unknown`: the volume's machine is unreachable",
  ),
  problem: z
    .strictObject({
      code: z.string().describe("an error code, such as volume-held or driver-missing"),
      message: z.string(),
      owner: z.string().nullable().describe("the volume's current owner, as reported by the driver"),
    })
    .nullable()
    .describe("why the last attempt to attach the volume failed, or which machines lack the shared storage"),
  copies: z
    .strictObject({
      each: z.array(copyView),
      problem: z
        .strictObject({
          code: z.string().describe("an error code, such as driver-timeout or driver-nonsense"),
          message: z.string(),
        })
        .nullable()
        .describe("why the state of the replicas is unknown; `each` then has the last known state"),
    })
    .nullable()
    .describe("the replicas of a replicated volume; null if no driver reports them"),
});

export type VolumeView = Of<typeof volumeView>;
