import { z } from "zod";
import { FlotillaError } from "../../../util/error.ts";

/**
 * A D-Bus value: 64 bit integers are bigint, strings, paths and signatures are string; arrays and structs are arrays,
 * and a dict is an array of [key, value].
 */
export type Value = boolean | number | bigint | string | Variant | readonly Value[];

/** A value that brings its own type. A received one throws "dbus-malformed" when its value is read and is invalid. */
export interface Variant {
  readonly signature: string;
  readonly value: Value;
}

/** Bytes that are no D-Bus message, or values that do not fit their signature. It ends the bus. */
export function malformed(what: string): FlotillaError {
  return new FlotillaError("dbus-malformed", `D-Bus: ${what}`);
}

/** The body of `member`, as `schema` says that it must be. Throws "dbus-malformed". */
export function parseBody<T>(schema: z.ZodType<T>, body: readonly Value[], member: string): T {
  const parsed = schema.safeParse(body);
  if (!parsed.success) throw malformed(`${member} has an unexpected body`);
  return parsed.data;
}

/** Properties of an object, each read when it is asked for; undefined: it is not among them. */
export interface Properties {
  get(name: string): Value | undefined;
}

export const isVariant = (value: unknown) =>
  typeof value === "object" && value !== null && "signature" in value;

const isProperty = (entry: unknown): boolean =>
  Array.isArray(entry) && entry.length === 2 && typeof entry[0] === "string" && isVariant(entry[1]);

/** An `a{sv}`, as PropertiesChanged and GetAll have it. A schema for each entry would copy hundreds of them for each unit. */
export const propertiesSchema = z
  .custom<readonly [string, Variant][]>((entries) => Array.isArray(entries) && entries.every(isProperty))
  .transform((entries): Properties => {
    const variants = new Map(entries);
    return { get: (name) => variants.get(name)?.value };
  });
