import { z } from "zod";
import { instant, machineRef, type Of, revision, unitName } from "./words.ts";

const dataDirectory = z.strictObject({
  role: z
    .enum(["newest", "replica", "snapshots", "superseded", "set-aside"])
    .describe(
      "`replica`: the snapshots on the standby; `snapshots`: those on another machine; `superseded`: left by a lossless " +
        "move, and deleted automatically; `set-aside`: may hold writes that exist nowhere else",
    ),
  machine: machineRef,
  path: z.string().nullable().describe("null: not known"),
  isFound: z.boolean().describe("false: the cluster has it on record, but did not find it or could not look"),
  bytes: z.number().nullable().describe("null: not measured"),
  modifiedAt: instant.nullable(),
});

const datasetView = z.strictObject({
  name: unitName.describe("the service"),
  state: z
    .enum(["in-use", "unused", "waiting", "orphaned"])
    .describe("`unused`: the service is on no machine; `orphaned`: the service was destroyed"),
  waiting: z.string().nullable().describe("why the service waits for its data"),
  maxDataLossMs: z.number().nullable().describe("null: no limit"),
  directories: z.array(dataDirectory),
  unchecked: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("machines whose directories could not be listed"),
});

export const datasetsQuery = z.object({ name: unitName.optional().describe("left out: every dataset") });
export const datasetsAnswer = z.strictObject({ revision, datasets: z.array(datasetView) });
export const deleteDataRequest = z.strictObject({
  machine: z.string().min(1).describe("its id"),
  path: z.string().min(1).describe("a directory of the dataset, as listed"),
});

export type DatasetView = Of<typeof datasetView>;
export type DataDirectoryView = Of<typeof dataDirectory>;
