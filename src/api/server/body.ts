// Reads, parses and validates the body of a request. Parsing and validation cannot be interrupted for a lease renewal,
// so this file bounds their cost beforehand.

import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import { collectGarbage, expectGarbage } from "../../util/heap.ts";
import { decodeText } from "../../util/text-file.ts";

/** Longest request body, in bytes: enough for a thousand ordinary unit files. */
export const BODY_BYTES_MAX = 32 * 1024 * 1024;

/** Enough for the largest submission: 1,000 units with 64 files each. */
const VALUES_MAX = 300_000;
const FAULTS_MAX = 20;

/** A body of this size needs no reservation, so commands such as `stop` never wait behind large requests. */
const SMALL_BYTES = 16 * 1024;
const LARGE_BYTES = 4 * 2 ** 20;

const noBody = Buffer.alloc(0);

/** Awaits `reserve` whenever a large body outgrows its reservation. One of unknown length may reach `bytesMax`. */
export async function readBody(
  request: IncomingMessage,
  bytesMax: number,
  reserve: (bytes: number, bytesMax: number) => Promise<void>,
): Promise<Buffer> {
  const { headers } = request;

  // A request without these headers has no body. Waiting for one costs more than a short read does.
  if (headers["content-length"] === undefined && headers["transfer-encoding"] === undefined) return noBody;

  const expected = Math.min(Number(headers["content-length"] ?? bytesMax), bytesMax);
  let body: Buffer = Buffer.allocUnsafe(Math.min(expected, SMALL_BYTES));
  let reserved = body.length;
  let length = 0;

  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      const needed = length + chunk.length;
      if (needed > expected) {
        throw new FlotillaError("body-too-long", `the request body exceeds the limit of ${bytesMax} bytes`);
      }

      if (needed > reserved) {
        reserved = Math.min(expected, needed + SMALL_BYTES);
        await reserve(reserved, expected);
      }

      if (needed > body.length) body = enlarge(body, needed, expected);
      length += chunk.copy(body, length);
    }
  } finally {
    // Many clients read a refusal only when they have sent everything.
    request.resume();
  }

  if (headers["content-type"] === "application/octet-stream") expectGarbage();
  return body.subarray(0, length);
}

/** Only a large body gets its whole size at once, because forty buffers of that size must not exist together. */
function enlarge(body: Buffer, needed: number, expected: number): Buffer {
  const isLarge = needed > LARGE_BYTES;

  // V8 would keep the remains of several large bodies.
  if (isLarge) collectGarbage();

  const larger = Buffer.allocUnsafe(isLarge ? expected : Math.min(expected, 2 * needed, LARGE_BYTES));
  body.copy(larger);
  return larger;
}

const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

/** Counts the values of a JSON text, until there are too many. An empty list or object counts twice. */
export function countValues(json: Buffer): number {
  let count = 1;
  for (let at = 0; at < json.length && count <= VALUES_MAX; at++) {
    const byte = json[at];
    if (byte === COMMA || byte === BRACKET || byte === BRACE) {
      count++;
    } else if (byte === QUOTE) {
      while (++at < json.length && json[at] !== QUOTE) if (json[at] === BACKSLASH) at++;
    }
  }

  return count;
}

/** Throws "body-too-long", or "body-malformed" with the given message. */
export async function parseJson(
  body: Buffer,
  message = "the request body is not valid JSON",
): Promise<unknown> {
  // Together, the passes over a large body would delay the heartbeats long enough for an election.
  const pause = async (): Promise<void> => {
    if (body.length > LARGE_BYTES) await sleep(1);
  };

  if (countValues(body) > VALUES_MAX) {
    throw new FlotillaError(
      "body-too-long",
      `the request body exceeds the limit of ${VALUES_MAX} JSON values`,
      {
        hint: "divide it into several requests",
      },
    );
  }

  try {
    await pause();

    // JSON accepts any line endings, and converting millions of them would take seconds.
    const text = decodeText(body, "the request").replace(/^\uFEFF/, "");
    await pause();

    const value: unknown = JSON.parse(text);
    await pause();
    return value;
  } catch (cause) {
    throw new FlotillaError("body-malformed", message, { cause });
  }
}

/** Like `schema.parse`, but reports only the first faults, because describing one costs much more than finding it. */
export function validate<Schema extends z.ZodType>(schema: Schema, body: unknown): z.output<Schema> {
  const result = schema._zod.run({ value: body, issues: [] }, { async: false }) as z.core.ParsePayload;
  if (result.issues.length === 0) return result.value as z.output<Schema>;

  const issues = result.issues.slice(0, FAULTS_MAX);
  throw new z.ZodRealError(issues.map((issue) => z.core.util.finalizeIssue(issue, undefined, z.config())));
}
