// Files that people write come from many editors, with byte-order marks, carriage returns or another encoding than
// UTF-8. All such files are read through this module. It removes what is harmless, and refuses the rest.

import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { FlotillaError } from "./error.ts";

/** The name of stdin in messages, in place of a path. */
const STDIN = "standard input";

/** The size limit for settings, templates and keys, in bytes. */
const SETTINGS_BYTES_MAX = 4 * 2 ** 20;
const CHUNK_BYTES = 16 * 1024;

/** Throws "file-too-large" if `bytes` exceeds the limit. */
function expectSize(path: string, bytes: number, bytesMax: number): void {
  if (bytes <= bytesMax) return;

  const limit = bytesMax < 2 ** 20 ? `${bytesMax / 1024} KiB` : `${bytesMax / 2 ** 20} MiB`;
  throw new FlotillaError("file-too-large", `${path} is larger than the limit of ${limit}`, {
    hint: "check the path; keep large files on the machines, or on the storage that the unit mounts",
  });
}

/** Reads a file of at most `bytesMax` bytes. Throws "file-too-large" and the errors of reading. */
export function readBytes(path: string, bytesMax: number): Buffer {
  const file = openSync(path, "r");
  try {
    const stats = fstatSync(file);
    const size = stats.isFile() ? stats.size : 0;
    expectSize(path, size, bytesMax);

    // Pipes and devices report no size, so the limit also applies while reading.
    const chunks: Buffer[] = [];
    for (let total = 0; ;) {
      const chunk = Buffer.allocUnsafe(Math.max(size - total, CHUNK_BYTES));
      const count = readSync(file, chunk);
      if (count === 0) return Buffer.concat(chunks);

      total += count;
      expectSize(path, total, bytesMax);
      chunks.push(chunk.subarray(0, count));
    }
  } finally {
    closeSync(file);
  }
}

const notText = (path: string): FlotillaError =>
  new FlotillaError("file-not-text", `${path} is not UTF-8 text`, {
    hint: "save it as UTF-8, or convert it with iconv; encode binary data, for example as base64",
  });

/**
 * Decodes a text file that a person wrote. Only UTF-8 is accepted, because other encodings cannot be told apart for certain, and a
 * wrong letter in a password or a path is found late. Throws "file-not-text"; `path` names the file.
 */
export function decodeText(bytes: Uint8Array, path: string): string {
  // UTF-16 without a byte-order mark can be valid UTF-8, full of zeros.
  if (bytes.includes(0)) throw notText(path);

  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw notText(path);
  }
}

/** Removes what editors add to a text: a byte-order mark, and the carriage returns of Windows and old Macs. */
export function plainText(text: string): string {
  const unmarked = text.replace(/^\uFEFF/, "");
  return unmarked.includes("\r") ? unmarked.replace(/\r\n?/g, "\n") : unmarked;
}

/** Like decodeText, but without a byte-order mark and carriage returns. For text that is read here and not passed on. */
export const decodeSettings = (bytes: Uint8Array, path: string): string => plainText(decodeText(bytes, path));

/** Reads a file of settings. Throws "file-too-large", "file-not-text" and the errors of reading. */
export const readSettings = (path: string, bytesMax = SETTINGS_BYTES_MAX): string =>
  decodeSettings(readBytes(path, bytesMax), path);

/** Like readSettings, for standard input. */
export async function readStdin(): Promise<string> {
  const chunks: Buffer[] = [];
  let total = 0;
  for await (const chunk of process.stdin) {
    total += chunk.length;
    expectSize(STDIN, total, SETTINGS_BYTES_MAX);
    chunks.push(chunk);
  }

  return decodeSettings(Buffer.concat(chunks), STDIN);
}

/** Reads a file that the user has named. Throws "file-unreadable" and the errors of `reader`. */
export function readNamed(path: string, reader: (path: string) => string = readSettings): string {
  try {
    return reader(path);
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("file-unreadable", `cannot read ${path}`, { cause });
  }
}

/**
 * Reads a key or certificates in PEM. Bundles may also contain comments in any encoding, which do no harm.
 * Throws "file-not-text" and the errors of reading.
 */
export function readPem(path: string): string {
  const bytes = readBytes(path, SETTINGS_BYTES_MAX);
  if (bytes.includes(0)) throw notText(path);
  return bytes.toString("utf8").replace(/^\uFEFF/, "");
}
