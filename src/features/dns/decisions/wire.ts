// Converts DNS messages from and to bytes. Anyone on the network can send a query, so it is read by a small, strict
// parser that accepts only one question. The package dns-packet encodes the answers.

import * as packet from "dns-packet";

/** The question of a query, and its options. */
export interface Query {
  readonly id: number;
  /** The RD flag, which the response repeats. */
  readonly wantsRecursion: boolean;
  /** The question's bytes. The answer repeats them exactly. */
  readonly question: Buffer;
  /** The labels of the name, in lower case. */
  readonly labels: readonly string[];
  readonly type: number;
  readonly class: number;
  /** RFC 6891; undefined: the client does not support it. */
  readonly edns: { readonly size: number; readonly version: number } | undefined;
}

/** A valid query, a packet that gets an error response, or a packet that is ignored. */
type Incoming =
  | { readonly kind: "query"; readonly query: Query }
  | { readonly kind: "faulty"; readonly id: number; readonly rcode: number }
  | { readonly kind: "drop" };

export const rcodes = { ok: 0, malformed: 1, failed: 2, nothing: 3, unsupported: 4, refused: 5 } as const;
export const recordTypes = { A: 1, SOA: 6, AAAA: 28, SRV: 33, ANY: 255 } as const;

export interface Reply {
  readonly rcode: number;
  /** Whether the name is in our zone. */
  readonly isOurs: boolean;
  readonly answers: readonly packet.Answer[];
  readonly authorities: readonly packet.Answer[];
  /** Records that may be left out. */
  readonly additionals: readonly packet.Answer[];
}

/** Longer packets are not real queries: the longest name has 255 bytes, and few options are useful. */
const QUERY_BYTES_MAX = 1_232;

/** The size that fits into one packet almost everywhere (DNS flag day 2020). */
const UDP_BYTES_MAX = 1_232;

/** RFC 1035, 2.3.4: the size that every client accepts. */
const UDP_BYTES_PLAIN = 512;
const HEADER_BYTES = 12;
const NAME_BYTES_MAX = 255;
const OPT = 41;

/** RFC 6891: an unknown EDNS version. The upper bits of this code are in the OPT record. */
const BADVERS_HIGH = 1;

/** Reads one message. Never throws. */
export function readQuery(bytes: Buffer): Incoming {
  if (bytes.length < HEADER_BYTES || bytes.length > QUERY_BYTES_MAX) return { kind: "drop" };

  const id = bytes.readUInt16BE(0);
  const flags = bytes.readUInt16BE(2);
  if (flags & 0x8000) return { kind: "drop" };
  if ((flags >> 11) & 0xf) return { kind: "faulty", id, rcode: rcodes.unsupported };

  const faulty: Incoming = { kind: "faulty", id, rcode: rcodes.malformed };
  const [questions = 0, answers, authorities, additionals = 0] = [4, 6, 8, 10].map((at) =>
    bytes.readUInt16BE(at),
  );
  if (questions !== 1 || answers !== 0 || authorities !== 0 || additionals > 1) return faulty;

  const name = readName(bytes);
  if (!name || name.end + 4 > bytes.length) return faulty;

  const end = name.end + 4;
  const edns = additionals === 0 ? undefined : readOpt(bytes.subarray(end));
  if (edns === null) return faulty;

  const query: Query = {
    id,
    edns,
    labels: name.labels,
    wantsRecursion: (flags & 0x0100) !== 0,
    question: bytes.subarray(HEADER_BYTES, end),
    type: bytes.readUInt16BE(name.end),
    class: bytes.readUInt16BE(name.end + 2),
  };

  return { kind: "query", query };
}

/** The name of a question cannot be compressed, because nothing comes before it. */
function readName(bytes: Buffer): { readonly labels: readonly string[]; readonly end: number } | undefined {
  const labels: string[] = [];
  for (let at = HEADER_BYTES; at < bytes.length && at - HEADER_BYTES < NAME_BYTES_MAX;) {
    const length = bytes[at] ?? 0;
    if (length === 0) return { labels, end: at + 1 };
    if (length > 63) return undefined;

    labels.push(bytes.toString("latin1", at + 1, at + 1 + length).toLowerCase());
    at += 1 + length;
  }

  return undefined;
}

/** Returns null if the record is not an OPT record. */
function readOpt(bytes: Buffer): Query["edns"] | null {
  // Checked first, so that no other kind of record is read.
  if (bytes.length < 11 || bytes[0] !== 0 || bytes.readUInt16BE(1) !== OPT) return null;
  if (bytes.readUInt16BE(9) !== bytes.length - 11) return null;
  return { size: bytes.readUInt16BE(3), version: bytes[6] ?? 0 };
}

/** The answer to an unreadable query. */
export const writeError = (id: number, rcode: number): Buffer =>
  packet.encode({ type: "response", id, flags: rcode });

/**
 * The answer as it is sent. Over UDP it has to fit into what the client accepts: first the optional records are left out, then all
 * records, with the flag that makes the client use TCP.
 */
export function writeReply(query: Query, reply: Reply, over: "udp" | "tcp"): Buffer {
  const { edns } = query;
  const sizeMax = Math.max(UDP_BYTES_PLAIN, Math.min(edns?.size ?? 0, UDP_BYTES_MAX));
  const full = write(query, reply, false);
  if (over === "tcp" || full.length <= sizeMax) return full;

  const short = write(query, { ...reply, additionals: [] }, false);
  if (short.length <= sizeMax) return short;
  return write(query, { ...reply, answers: [], authorities: [], additionals: [] }, true);
}

function write({ id, question, edns, wantsRecursion }: Query, reply: Reply, isTruncated: boolean): Buffer {
  const isBadVersion = edns !== undefined && edns.version > 0;
  const { rcode, isOurs, answers, authorities, additionals } = isBadVersion ? emptyReply : reply;
  const flags = (isOurs ? 0x0400 : 0) | (isTruncated ? 0x0200 : 0) | (wantsRecursion ? 0x0100 : 0) | rcode;

  const opt: packet.OptAnswer = {
    type: "OPT",
    name: ".",
    udpPayloadSize: UDP_BYTES_MAX,
    ednsVersion: 0,
    flags: 0,
    flag_do: false,
    extendedRcode: isBadVersion ? BADVERS_HIGH : 0,
    options: [],
  };

  const records = packet.encode({
    type: "response",
    id,
    flags,
    questions: [],
    answers: [...answers],
    authorities: [...authorities],
    additionals: [...additionals, ...(edns ? [opt] : [])],
  });

  records.writeUInt16BE(1, 4);
  return Buffer.concat([records.subarray(0, HEADER_BYTES), question, records.subarray(HEADER_BYTES)]);
}

const emptyReply: Reply = { rcode: 0, isOurs: false, answers: [], authorities: [], additionals: [] };
