// The schemas that several routes or views share. The server checks requests with schemas, and /v1/openapi.json is made from them.
// The client imports only their types, because loading zod takes longer than a `list-units` request.

import { z } from "zod";

export type DeepReadonly<T> = T extends (infer Item)[]
  ? readonly DeepReadonly<Item>[]
  : T extends object
    ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> }
    : T;

/** The type of what a schema describes, with every field read-only. */
export type Of<Schema extends z.ZodType> = DeepReadonly<z.output<Schema>>;

export const unitName = z.string().min(1).max(256);

export const machineRef = z.strictObject({
  id: z.string().describe("machine-id(5)"),
  address: z.string(),
  name: z.string().nullable().optional().describe("the machine's name, if it has a name"),
});

export const revision = z
  .int()
  .describe("the state revision of the latest change, from which a long poll continues");

/** How old an answer to `stale=1` is. */
export const stale = z.strictObject({
  member: z.string().describe("the member that answered from its local state"),
  asOf: z.iso
    .datetime()
    .nullable()
    .describe("when the member last confirmed that it was up to date; null if not since it started"),
  ageMs: z.number().nullable(),
});

export type Stale = Of<typeof stale>;

/** A time in ISO 8601. */
export const instant = z.iso.datetime();

export type MachineRef = Of<typeof machineRef>;

/** `1` or `0` in the query of a URL. */
export const flag = z.literal(["0", "1"]).transform((given) => given === "1");

export const acceptDataLoss = z
  .boolean()
  .optional()
  .describe("true: proceed even if a service loses data; otherwise the request fails with `data-loss`");

export const parallel = z
  .int()
  .min(1)
  .optional()
  .describe("how many independent groups leave a machine at the same time; default: 4");

export const memoryShortage = z.strictObject({
  since: instant,
  reason: z.string().describe("what showed the shortage"),
});

/** A directory that neither a mount nor a restore brings to another machine. */
export const localDirectory = z.strictObject({
  unit: unitName,
  directory: z
    .string()
    .describe(
      "a directory on the machine's local disk that is neither replicated nor restored; for an anonymous volume, its path in the container",
    ),
  description: z.string().optional().describe("for a container volume: how messages name it"),
});

const leftDirectory = localDirectory.extend({ machine: machineRef });

export const leftBehind = z
  .array(leftDirectory)
  .optional()
  .describe("the directories that stay on a machine when their units move away; absent if there are none");

export type LeftBehind = Of<typeof leftDirectory>;

/** Sent with every change. A retry has the same key, so that the change is applied once. */
export const idempotencyKey = z.uuid();

/** Every answer that is not 2xx. */
export const errorAnswer = z.strictObject({
  error: z.strictObject({
    code: z.string().describe("a stable identifier for scripts"),
    message: z.string(),
    hint: z.string().optional().describe("a suggested remedy"),
    at: z.string().optional().describe("the location of the error: a unit, a machine or `file:line`"),
  }),
});

export type ErrorAnswer = Of<typeof errorAnswer>;
