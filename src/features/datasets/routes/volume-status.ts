// The schema in which the API shows the state of a synchronous volume.

import { z } from "zod";
import type { Of } from "../../../api/contract/common.ts";

export const volumeStatus = z
  .strictObject({
    state: z.enum(["creating", "mirrored", "degraded", "rebuilding", "waiting"]),
    copies: z.int().describe("how many copies have every acknowledged write"),
    holders: z
      .array(z.strictObject({ machine: z.string().describe("the machine ID"), isCurrent: z.boolean() }))
      .describe("where the copies are, and whether each is known to have every acknowledged write"),
    bytes: z.number(),
    usedBytes: z.number().nullable().describe("null while it is not mounted"),
    isFull: z.boolean().describe("it is nearly full, and cannot grow"),
    hasDeletedCopy: z.literal(true).optional().describe("a copy that is in use has lost its files"),
    progress: z.int().nullable().describe("of a rebuild, in percent"),
    problem: z.string().nullable(),
  })
  .describe("the volume of a service with DataStandby=sync");

export type VolumeStatus = Of<typeof volumeStatus>;
