// D-Bus describes the values in a message by a signature, such as `a{sv}`. This file says which JavaScript value stands
// for each type, parses signatures, and checks a received body against the schema that its caller expects.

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

/** The types of the D-Bus specification with a fixed place in a message; file descriptors (h) are not among them. */
export type BasicCode = "y" | "b" | "n" | "q" | "i" | "u" | "x" | "t" | "d" | "s" | "o" | "g";

/** On which boundary the values of a type begin, in bytes from the start of the message. */
function boundaryOf(code: Type["code"]): number {
  if ("ygv".includes(code)) {
    return 1;
  }

  if ("nq".includes(code)) {
    return 2;
  }

  return "xtd({".includes(code) ? 8 : 4;
}

/** One complete type of a signature. */
export type Type = { readonly boundary: number } & (
  | { readonly code: BasicCode | "v" }
  | { readonly code: "a"; readonly element: Type }
  | { readonly code: "(" | "{"; readonly members: readonly Type[] }
);

const signatureBytesMax = 255;

/** Of arrays, structs and variants together: the specification's 32 + 32. */
export const depthMax = 64;

// Every variant brings a signature, and most bring one of a few.
const parsed = new Map<string, readonly Type[]>();
const parsedMax = 256;

/** The complete types of a signature: "a{sv}u" has two. Throws "dbus-malformed". */
export function parseSignature(signature: string): readonly Type[] {
  const known = parsed.get(signature);
  if (known) return known;

  const types = parseTypes(signature);
  if (parsed.size < parsedMax) parsed.set(signature, types);
  return types;
}

function parseTypes(signature: string): readonly Type[] {
  if (signature.length > signatureBytesMax) throw malformed("signature is too long");

  const types: Type[] = [];
  for (let at = 0; at < signature.length;) {
    const [type, next] = parseType(signature, at, 0);
    types.push(type);
    at = next;
  }

  return types;
}

function parseType(signature: string, at: number, depth: number): readonly [Type, number] {
  const code = signature.charAt(at);
  if (depth > depthMax) throw malformed("types are nested too deeply");
  if (code === "v" || isBasic(code)) return [{ code, boundary: boundaryOf(code) }, at + 1];
  if (code === "(") return parseMembers(signature, at, depth + 1);
  if (code !== "a") throw malformed(`signature "${signature}" has no valid type at position ${at}`);

  const parse = signature.charAt(at + 1) === "{" ? parseMembers : parseType;
  const [element, next] = parse(signature, at + 1, depth + 1);
  return [{ code, boundary: boundaryOf(code), element }, next];
}

/** A struct; or an entry of a dict, which is the element of an array, and has a basic key and a value. */
function parseMembers(signature: string, start: number, depth: number): readonly [Type, number] {
  const code = signature.charAt(start) === "(" ? "(" : "{";
  const members: Type[] = [];
  let at = start + 1;

  while (signature.charAt(at) !== (code === "(" ? ")" : "}")) {
    const [member, next] = parseType(signature, at, depth);
    members.push(member);
    at = next;
  }

  const isGood = code === "(" ? members.length > 0 : members.length === 2 && isBasic(members[0]?.code);
  if (!isGood) throw malformed("struct is empty, or dict entry does not consist of a basic key and a value");
  return [{ code, boundary: boundaryOf(code), members }, at + 1];
}

const isBasic = (code = ""): code is BasicCode => /^[ybnqiuxtdsog]$/.test(code);
