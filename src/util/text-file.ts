// Files that people write come from many editors, with byte-order marks, carriage returns or another encoding than
// UTF-8. All such files are read through this module. It removes what is harmless, and refuses the rest with an error
// that names the probable encoding.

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
    for (let total = 0; ; ) {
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

/**
 * Decodes a text file that a person wrote. Only UTF-8 is accepted, because other encodings cannot be told apart for certain, and a
 * wrong letter in a password or a path is found late. Throws "file-not-text"; `path` names the file.
 */
export function decodeText(bytes: Uint8Array, path: string): string {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);

    // English in UTF-16 is valid UTF-8, full of zeros.
    if (!isUtf16(bytes)) return text;
    throw new TypeError("every other byte is zero");
  } catch {
    const encoding = guessEncoding(bytes);
    const hint =
      encoding === undefined
        ? "the file is binary; encode it, for example as base64, and decode it in ExecStartPre="
        : `save it as UTF-8, for example with iconv -f ${encoding} -t UTF-8 ${path === STDIN ? "-" : path}`;

    const looks = encoding === undefined ? "" : ` (it looks like ${encoding})`;
    throw new FlotillaError("file-not-text", `${path} is not UTF-8 text${looks}`, { hint });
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
 * Reads a key or certificates in PEM. Bundles may also contain comments in any encoding, which do no harm. Only UTF-16 is refused.
 * Throws "file-not-text" and the errors of reading.
 */
export function readPem(path: string): string {
  const bytes = readBytes(path, SETTINGS_BYTES_MAX);
  if (isUtf16(bytes)) return decodeSettings(bytes, path);
  return bytes.toString("utf8").replace(/^\uFEFF/, "");
}

/** Checks only the beginning, because text from the API may be long. */
const isUtf16 = (bytes: Uint8Array): boolean =>
  guessEncoding(bytes.subarray(0, 4_096))?.startsWith("UTF-16") === true;

/** Guesses the encoding, under iconv's name. Undefined: these bytes are no text. */
function guessEncoding(bytes: Uint8Array): string | undefined {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return "UTF-16LE";
  if (first === 0xfe && second === 0xff) return "UTF-16BE";

  const start = bytes.subarray(0, 4_096);
  const zerosAt = (parity: number) => start.filter((byte, at) => byte === 0 && at % 2 === parity).length;
  const [even, odd] = [zerosAt(0), zerosAt(1)];

  if (even + odd > 0) {
    if (odd > start.length / 4 && even === 0) return "UTF-16LE";
    return even > start.length / 4 && odd === 0 ? "UTF-16BE" : undefined;
  }

  const isControl = (byte: number) => byte < 0x20 && ![0x09, 0x0a, 0x0c, 0x0d, 0x1b].includes(byte);
  if (start.some(isControl)) return undefined;
  return bytes.some((byte) => byte >= 0x80 && byte < 0xa0) ? "WINDOWS-1252" : "ISO-8859-1";
}
