// The format of the records in the Raft log. A crash may leave the last record incomplete, which is harmless. Any other
// damage must be noticed, because a member that forgets entries can make the cluster lose them.

import { crc32 } from "node:zlib";
import { FlotillaError } from "../../util/error.ts";

/*
 * A record: length (u32), checksum of the payload (u32), checksum of these eight bytes (u32), payload. Each checksum continues
 * that of the record before, so a missing or repeated record shows. The header has its own checksum, because a damaged length
 * would look like a torn tail, and everything after it would be thrown away.
 */
const headerBytes = 12;
const maxRecordBytes = 256 << 20;

export interface StoredRecord {
  readonly payload: Buffer;
  /** Where it begins in the file. */
  readonly offset: number;
}

export interface Records {
  readonly records: readonly StoredRecord[];
  /** The number of bytes in whole records. The rest was torn. */
  readonly end: number;
  /** What the next record's checksum continues. */
  readonly sum: number;
}

/** The bytes of one record after a record with the checksum `previous` (0 for the first). */
export function encodeRecord(payload: Buffer, previous: number): { bytes: Buffer; sum: number } {
  if (payload.length > maxRecordBytes) {
    throw new FlotillaError(
      "log-record-too-large",
      `a log record of ${payload.length} bytes exceeds the limit of ${maxRecordBytes} bytes`,
    );
  }

  const bytes = Buffer.allocUnsafe(headerBytes + payload.length);
  const sum = crc32(payload, previous);
  bytes.writeUInt32LE(payload.length, 0);
  bytes.writeUInt32LE(sum, 4);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 8), previous), 8);
  payload.copy(bytes, headerBytes);

  return { bytes, sum };
}

/**
 * The records of a file. A torn tail is left out: the file ends inside its last record, or only zeros follow. Other damage
 * throws "log-corrupt" with the file and the offset.
 */
export function decodeRecords(file: Buffer, name: string): Records {
  const written = lengthWithoutZeros(file);
  const records: StoredRecord[] = [];
  let offset = 0;
  let sum = 0;

  // A payload is JSON and never ends in a zero, so zeros at the end of the file were never written.
  while (offset + headerBytes <= written) {
    const length = file.readUInt32LE(offset);
    const start = offset + headerBytes;

    if (crc32(file.subarray(offset, offset + 8), sum) !== file.readUInt32LE(offset + 8)) {
      throw corrupt(name, offset, "checksum mismatch in a record header");
    }

    if (start + length > written) break;

    const payload = file.subarray(start, start + length);
    const expected = file.readUInt32LE(offset + 4);
    if (crc32(payload, sum) !== expected) throw corrupt(name, offset, "checksum mismatch in a record");

    records.push({ payload, offset });
    sum = expected;
    offset = start + length;
  }

  return { records, end: offset, sum };
}

function lengthWithoutZeros(file: Buffer): number {
  let length = file.length;
  while (length > 0 && file[length - 1] === 0) length--;
  return length;
}

/** The error for a log that cannot be trusted. */
export function corrupt(name: string, offset: number, what: string): FlotillaError {
  return new FlotillaError("log-corrupt", `the Raft log is corrupt: ${what}`, {
    at: `${name}:${offset}`,
    hint: "the disk lost data: remove this member from the cluster and add it again with an empty data directory; without a quorum of other members, see docs/guides/disaster-recovery.md",
  });
}
