import { isUtf8 } from "node:buffer";
import {
  type BasicCode,
  depthMax,
  malformed,
  parseSignature,
  type Type,
  type Value,
  type Variant,
} from "./value.ts";

/** Reads the values of `signature`; everything that would leave the bytes throws "dbus-malformed". */
export function unmarshal(signature: string, cursor: Cursor): Value[] {
  return parseSignature(signature).map((type) => readValue(type, cursor, 0));
}

function readValue(type: Type, cursor: Cursor, depth: number): Value {
  if (depth > depthMax) throw malformed("values are nested too deeply");
  align(cursor, type.boundary);
  switch (type.code) {
    case "v":
      return readVariant(cursor, depth + 1);
    case "a":
      return readArray(type.element, cursor, depth + 1);
    case "(":
    case "{":
      return type.members.map((member) => readValue(member, cursor, depth + 1));
    default:
      return readBasic(type.code, cursor);
  }
}

function readVariant(cursor: Cursor, depth: number): Variant {
  const signature = readSignature(cursor);
  const type = variantType(signature);
  const variant = new Received(signature, type, cursor, depth);
  skip(type, cursor, depth);
  return variant;
}

/**
 * systemd reports hundreds of properties, and few are of interest. So a value is parsed only when it is read. An object with an
 * accessor instead of this class would take twice as long (measured).
 */
class Received implements Variant {
  readonly signature: string;
  readonly #type: Type;
  readonly #bytes: Cursor["bytes"];
  readonly #isLittleEndian: boolean;
  readonly #at: number;
  readonly #depth: number;

  constructor(signature: string, type: Type, { bytes, isLittleEndian, at }: Cursor, depth: number) {
    this.signature = signature;
    this.#type = type;
    this.#bytes = bytes;
    this.#isLittleEndian = isLittleEndian;
    this.#at = at;
    this.#depth = depth;
  }

  get value(): Value {
    const cursor = { bytes: this.#bytes, isLittleEndian: this.#isLittleEndian, at: this.#at };
    return readValue(this.#type, cursor, this.#depth);
  }
}

/** Comes to the first element, and returns where the last one ends. */
function enterArray(element: Type, cursor: Cursor): number {
  const length = readUint32(cursor);
  align(cursor, element.boundary);
  if (cursor.at + length > cursor.bytes.length) throw malformed("array extends past the end of the message");
  return cursor.at + length;
}

function readArray(element: Type, cursor: Cursor, depth: number): Value {
  const end = enterArray(element, cursor);
  const values: Value[] = [];
  while (cursor.at < end) values.push(readValue(element, cursor, depth));
  if (cursor.at !== end) throw malformed("array ends in the middle of an element");
  return values;
}

function readBasic(code: BasicCode, cursor: Cursor): Value {
  const { bytes, isLittleEndian: little } = cursor;
  switch (code) {
    case "y":
      return readByte(cursor);
    case "b": {
      const flag = readUint32(cursor);
      if (flag > 1) throw malformed("boolean is neither 0 nor 1");
      return flag === 1;
    }
    case "n":
      return little ? bytes.readInt16LE(take(cursor, 2)) : bytes.readInt16BE(take(cursor, 2));
    case "q":
      return little ? bytes.readUInt16LE(take(cursor, 2)) : bytes.readUInt16BE(take(cursor, 2));
    case "i":
      return little ? bytes.readInt32LE(take(cursor, 4)) : bytes.readInt32BE(take(cursor, 4));
    case "u":
      return readUint32(cursor);
    case "x":
      return little ? bytes.readBigInt64LE(take(cursor, 8)) : bytes.readBigInt64BE(take(cursor, 8));
    case "t":
      return little ? bytes.readBigUInt64LE(take(cursor, 8)) : bytes.readBigUInt64BE(take(cursor, 8));
    case "d":
      return little ? bytes.readDoubleLE(take(cursor, 8)) : bytes.readDoubleBE(take(cursor, 8));
    case "s":
    case "o":
      return readText(cursor, readUint32(cursor));
    case "g":
      return readSignature(cursor);
  }
}

/** Steps over a value without reading it. Throws "dbus-malformed" when it does not end within the bytes. */
function skip(type: Type, cursor: Cursor, depth: number): void {
  if (depth > depthMax) throw malformed("values are nested too deeply");
  align(cursor, type.boundary);
  switch (type.code) {
    case "v":
      skip(variantType(readSignature(cursor)), cursor, depth + 1);
      return;
    case "a":
      cursor.at = enterArray(type.element, cursor);
      return;
    case "(":
    case "{":
      for (const member of type.members) skip(member, cursor, depth + 1);
      return;
    case "s":
    case "o":
      take(cursor, readUint32(cursor) + 1);
      return;
    case "g":
      take(cursor, readByte(cursor) + 1);
      return;
    default:
      // The numbers are as long as their boundary.
      take(cursor, type.boundary);
  }
}

/** The one type of a variant's signature. */
function variantType(signature: string): Type {
  const types = parseSignature(signature);
  const type = types[0];
  if (!type || types.length > 1) throw malformed("variant must contain exactly one type");
  return type;
}

/** Bytes and how far they were read. Alignment counts from their start. */
export interface Cursor {
  readonly bytes: Buffer;
  readonly isLittleEndian: boolean;
  at: number;
}

/** Skips the padding, which must be zero. */
export function align(cursor: Cursor, boundary: number): void {
  while (cursor.at % boundary !== 0)
    if (cursor.bytes[take(cursor, 1)] !== 0) throw malformed("padding is not zero");
}

/** Steps over `count` bytes and returns where they began. */
function take(cursor: Cursor, count: number): number {
  const at = cursor.at;
  if (at + count > cursor.bytes.length) throw malformed("message is truncated");
  cursor.at = at + count;
  return at;
}

function readByte(cursor: Cursor): number {
  return cursor.bytes.readUInt8(take(cursor, 1));
}

function readUint32(cursor: Cursor): number {
  const at = take(cursor, 4);
  return cursor.isLittleEndian ? cursor.bytes.readUInt32LE(at) : cursor.bytes.readUInt32BE(at);
}

/** Every property has a signature, most of one letter. Those need no decoder. */
function readSignature(cursor: Cursor): string {
  const length = readByte(cursor);
  const letter = cursor.bytes[cursor.at] ?? 0;
  const isLetter = length === 1 && letter > 0 && letter < 128 && cursor.bytes[cursor.at + 1] === 0;
  if (!isLetter) return readText(cursor, length);
  cursor.at += 2;
  return String.fromCharCode(letter);
}

function readText(cursor: Cursor, length: number): string {
  const { bytes } = cursor;
  const at = take(cursor, length + 1);
  const text = bytes.toString("utf8", at, at + length);
  if (bytes[at + length] !== 0 || text.includes("\0"))
    throw malformed("string is not correctly NUL-terminated");
  // Checked only if something was replaced, because the check takes longer than reading.
  if (text.includes("\uFFFD") && !isUtf8(bytes.subarray(at, at + length)))
    throw malformed("string is not valid UTF-8");
  return text;
}
