import { z } from "zod";

// What the parts of the contract share.

type DeepReadonly<T> = T extends (infer Item)[]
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
  name: z.string().nullable().optional().describe("its name, if it has one"),
});
export const revision = z.int().describe("of the newest change; a long poll continues from it");
/** How old an answer to `stale=1` is. */
export const stale = z.strictObject({
  member: z.string().describe("the member that answered from what it knows"),
  asOf: z.iso
    .datetime()
    .nullable()
    .describe("when it last knew that it was up to date; null: not since it started"),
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
  .describe("true: go ahead even if a service loses data; otherwise that is refused with `data-loss`");
