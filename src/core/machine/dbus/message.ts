import { align, type Cursor, unmarshal } from "./unmarshal.ts";
import { malformed, type Value, type Variant } from "./value.ts";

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
  const body = row(values, 4);
  const given = (code: number, type: string, value: Buffer) =>
    Buffer.concat([Buffer.of(code), Buffer.from(`\x01${type}\0`), value]);
  const fields = [
    given(field.path, "o", text(path)),
    given(field.interface, "s", text(of)),
    given(field.member, "s", text(member)),
  ];
  const length = Buffer.of(signature.length);
  if (signature)
    fields.push(given(field.signature, "g", Buffer.concat([length, Buffer.from(`${signature}\0`)])));
  const start = Buffer.of(0x6c, methodCallType, 0, protocolVersion);
  return row([Buffer.concat([start, uint32(body.length), uint32(serial), list(fields, 8)]), body], 8);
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
  const bytes = row(items, boundary);
  return Buffer.concat([uint32(bytes.length), bytes]);
}

/** The items one after another, each on a boundary, as the first one is. */
const row = (items: readonly Buffer[], boundary: number): Buffer =>
  Buffer.concat(
    items.flatMap((item, i) => [Buffer.alloc(gapAfter(items[i - 1]?.length ?? 0, boundary)), item]),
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
  const length = headerLength + gapAfter(headerLength, 8) + uint32(4);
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

function gapAfter(length: number, boundary: number): number {
  return (boundary - (length % boundary)) % boundary;
}
