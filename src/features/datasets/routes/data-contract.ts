import { z } from "zod";
import { instant, machineRef, type Of, revision, unitName } from "../../../api/contract/words.ts";

const dataDirectory = z.strictObject({
  role: z
    .enum(["newest", "replica", "snapshots", "superseded", "set-aside"])
    .describe(
      "`replica`: the snapshots on the standby; `snapshots`: snapshots on another machine; `superseded`: left by a lossless " +
        "move, and deleted automatically; `set-aside`: may hold writes that exist nowhere else",
    ),
  machine: machineRef,
  path: z.string().nullable().describe("null if unknown"),
  isFound: z
    .boolean()
    .describe("false if the directory is on record, but was not found or could not be checked"),
  bytes: z.number().nullable().describe("null if not measured"),
  modifiedAt: instant.nullable(),
});

const datasetView = z.strictObject({
  name: unitName.describe("the service"),
  state: z
    .enum(["in-use", "unused", "waiting", "orphaned"])
    .describe("`unused`: the service is not placed; `orphaned`: the service was destroyed"),
  waiting: z.string().nullable().describe("why the service is waiting for its data"),
  maxDataLossMs: z.number().nullable().describe("null if there is no limit"),
  directories: z.array(dataDirectory),
  unchecked: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("machines whose directories could not be listed"),
});

export const datasetsQuery = z.object({ name: unitName.optional().describe("default: all datasets") });
export const datasetsAnswer = z.strictObject({ revision, datasets: z.array(datasetView) });
export const deleteDataRequest = z.strictObject({
  machine: z.string().min(1).describe("the machine ID"),
  path: z.string().min(1).describe("a directory of the dataset, as listed"),
});

export const upgradeDataRequest = z.strictObject({
  intoPool: z.boolean().default(false).describe("also move the data into the pool"),
});

export type DatasetView = Of<typeof datasetView>;
export type DataDirectoryView = Of<typeof dataDirectory>;
