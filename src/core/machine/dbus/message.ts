// The leader talks to systemd in the D-Bus wire format, through an SSH channel. This file converts between messages and
// bytes. It writes only calls with strings and lists of strings, and reads any value; the letters are the type codes of
// the D-Bus specification. The bytes come from a machine, so every length is checked. bus.ts matches the replies to the
// calls.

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

/** A method call; on systemd's private socket it needs no destination. */
export interface MethodCall {
  readonly path: string;
  readonly interface: string;
  readonly member: string;
  /** Strings (`s` in a signature) and lists of them (`as`). */
  readonly args?: readonly (string | readonly string[])[];
}

export type Message =
  | { readonly kind: "other" }
  | ({
      /** Throws "dbus-malformed". */
      body(): readonly Value[];
    } & (
      | { readonly kind: "return"; readonly replySerial: number }
      | { readonly kind: "error"; readonly replySerial: number; readonly name: string }
      | {
          readonly kind: "signal";
          readonly path: string;
          readonly member: string;
          /** The first value if it is a string. It tells which signals are worth reading, because their bodies are long. */
          readonly arg0: string | undefined;
        }
    ));

const protocolVersion = 1;
const methodCallType = 1;
const fixedHeaderBytes = 12;

/** Enough of a message to know its length: the fixed header and the length of the header fields. */
const preludeBytes = fixedHeaderBytes + 4;

/** Everything about 10,000 units fits in; the specification would allow 128 MiB. */
export const messageBytesMax = 4 * 2 ** 20;

/** The header fields name the message and what it answers. */
const headerBytesMax = 4_096;

/** A call as bytes, always little endian. */
export function encodeCall(serial: number, { path, interface: of, member, args = [] }: MethodCall): Buffer {
  const signature = args.map((arg) => (typeof arg === "string" ? "s" : "as")).join("");
  const values = args.map((arg) => (typeof arg === "string" ? text(arg) : list(arg.map(text), 4)));
  const body = concatAligned(values, 4);

  const given = (code: number, type: string, value: Buffer) =>
    Buffer.concat([Buffer.of(code), Buffer.from(`\x01${type}\0`), value]);

  const fields = [
    given(field.path, "o", text(path)),
    given(field.interface, "s", text(of)),
    given(field.member, "s", text(member)),
  ];

  const length = Buffer.of(signature.length);
  if (signature) {
    fields.push(given(field.signature, "g", Buffer.concat([length, Buffer.from(`${signature}\0`)])));
  }

  const start = Buffer.of(0x6c, methodCallType, 0, protocolVersion);
  return concatAligned(
    [Buffer.concat([start, uint32(body.length), uint32(serial), list(fields, 8)]), body],
    8,
  );
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

function text(value: string): Buffer {
  if (value.includes("\0")) throw malformed("string contains a NUL byte");
  const bytes = Buffer.from(value);
  return Buffer.concat([uint32(bytes.length), bytes, Buffer.of(0)]);
}

function list(items: readonly Buffer[], boundary: number): Buffer {
  const bytes = concatAligned(items, boundary);
  return Buffer.concat([uint32(bytes.length), bytes]);
}

/** The items one after another, each on a boundary, as the first one is. */
const concatAligned = (items: readonly Buffer[], boundary: number): Buffer =>
  Buffer.concat(
    items.flatMap((item, i) => [Buffer.alloc(paddingAfter(items[i - 1]?.length ?? 0, boundary)), item]),
  );

/** The length of the message that begins with `prelude`; undefined: that is too short. Throws "dbus-malformed" for a bad one. */
export function messageLength(prelude: Buffer): number | undefined {
  if (prelude.length < preludeBytes) return undefined;

  const order = prelude[0];
  if (order !== 0x6c && order !== 0x42) throw malformed("message has an invalid byte order flag");
  if (prelude[3] !== protocolVersion) throw malformed("message has an unsupported protocol version");

  const uint32 = (at: number) => (order === 0x6c ? prelude.readUInt32LE(at) : prelude.readUInt32BE(at));
  const headerLength = preludeBytes + uint32(fixedHeaderBytes);
  if (headerLength > headerBytesMax) throw malformed(`header is too long (${headerLength} bytes)`);

  const length = headerLength + paddingAfter(headerLength, 8) + uint32(4);
  if (length > messageBytesMax) throw malformed(`message is too long (${length} bytes)`);
  return length;
}

/** Codes of header fields. */
const field = { path: 1, interface: 2, member: 3, errorName: 4, replySerial: 5, signature: 8 } as const;

/** Reads one whole message. Throws "dbus-malformed". */
export function decodeMessage(bytes: Buffer): Message {
  const cursor: Cursor = { bytes, isLittleEndian: bytes[0] === 0x6c, at: 0 };

  // Their types are those of the signature.
  const header = unmarshal("yyyyuua(yv)", cursor);
  align(cursor, 8);

  const fields = new Map(header[6] as readonly (readonly [number, Variant])[]);
  const missing = (code: number) => malformed(`header field ${code} is missing or has the wrong type`);

  const text = (code: number): string => {
    const value = fields.get(code)?.value;
    if (typeof value !== "string") throw missing(code);
    return value;
  };

  const replySerial = (): number => {
    const value = fields.get(field.replySerial)?.value;
    if (typeof value !== "number") throw missing(field.replySerial);
    return value;
  };

  const signature = fields.has(field.signature) ? text(field.signature) : "";

  const readBody = () => {
    const start = { ...cursor };
    const values = unmarshal(signature, start);
    if (start.at !== bytes.length) throw malformed("message body is longer than its signature allows");

    return values;
  };

  let parsed: Value[] | undefined;
  const body = () => (parsed ??= readBody());
  switch (header[1]) {
    case 2:
      return { kind: "return", replySerial: replySerial(), body };
    case 3:
      return { kind: "error", replySerial: replySerial(), name: text(field.errorName), body };
    case 4: {
      const [first] = signature.startsWith("s") ? unmarshal("s", { ...cursor }) : [];
      const arg0 = typeof first === "string" ? first : undefined;
      return { kind: "signal", path: text(field.path), member: text(field.member), arg0, body };
    }
    default:
      return { kind: "other" };
  }
}

function paddingAfter(length: number, boundary: number): number {
  return (boundary - (length % boundary)) % boundary;
}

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
interface Cursor {
  readonly bytes: Buffer;
  readonly isLittleEndian: boolean;
  at: number;
}

/** Skips the padding, which must be zero. */
function align(cursor: Cursor, boundary: number): void {
  while (cursor.at % boundary !== 0) {
    if (cursor.bytes[take(cursor, 1)] !== 0) throw malformed("padding is not zero");
  }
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
  if (bytes[at + length] !== 0 || text.includes("\0")) {
    throw malformed("string is not correctly NUL-terminated");
  }

  // Checked only if something was replaced, because the check takes longer than reading.
  if (text.includes("\uFFFD") && !isUtf8(bytes.subarray(at, at + length))) {
    throw malformed("string is not valid UTF-8");
  }

  return text;
}
