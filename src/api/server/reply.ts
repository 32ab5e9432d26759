import type { ServerResponse } from "node:http";

export type Chunks = AsyncIterable<Buffer | string>;

/** An answer with a status or a format of its own. Anything else that a route returns is sent as JSON, with status 200. */
export class Reply {
  readonly status: number;
  readonly body: string | Buffer | Chunks;
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    status: number,
    body: string | Buffer | Chunks = "",
    headers: Readonly<Record<string, string>> = {},
  ) {
    this.status = status;
    this.body = body;
    this.headers = headers;
  }
}

const isJson = { "Content-Type": "application/json" };

export const json = (status: number, value: unknown, headers: Readonly<Record<string, string>> = {}): Reply =>
  new Reply(status, `${JSON.stringify(value)}\n`, { ...isJson, ...headers });

/** A successful answer whose text is JSON already. */
export const jsonText = (text: string | Buffer): Reply => new Reply(200, text, isJson);

export const textStream = (chunks: Chunks): Reply =>
  new Reply(200, chunks, { "Content-Type": "text/plain; charset=utf-8" });

/** Resolves when the whole answer has been given to the connection, or the client has gone. */
export async function sendReply(response: ServerResponse, { status, body, headers }: Reply): Promise<void> {
  if (typeof body === "string" || Buffer.isBuffer(body)) {
    // An answer with status 204 has no body, and no Content-Length.
    const length = status === 204 ? {} : { "Content-Length": Buffer.byteLength(body) };
    response.writeHead(status, { ...headers, ...length });
    sendWhole(response, body);
    return;
  }
  // The status is sent with the first chunk: until then an error can still change it.
  for await (const chunk of body) {
    if (response.destroyed) return;
    if (!response.headersSent) response.writeHead(status, headers);
    if (!response.write(chunk)) await drained(response);
  }
  if (!response.headersSent) response.writeHead(status, headers);
  response.end();
}

/** Resolves when the client has taken what was written, or has gone. */
function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      response.off("drain", end).off("close", end);
      resolve();
    };
    response.on("drain", end).on("close", end);
  });
}

/** A client that reads nothing of its answer for this time is disconnected, in milliseconds. */
const STALL_MS = 10_000;
/** Most bytes of answers that may wait for their clients. Beyond that, the answer that has waited longest is given up. */
const UNSENT_MAX = 64 * 2 ** 20;
/** Longest answer that fits into the kernel's buffers, and so does not wait, in bytes. */
const SHORT_MAX = 64 * 1024;

const waiting = new Map<ServerResponse, number>();
let total = 0;

/** Sends a whole body, and limits the memory that is used for clients that do not read. */
export function sendWhole(response: ServerResponse, body: string | Buffer): void {
  const bytes = Buffer.byteLength(body);
  if (bytes > SHORT_MAX) {
    response.setTimeout(STALL_MS, () => response.destroy());
    waiting.set(response, bytes);
    total += bytes;
    response.once("close", () => forget(response));
    for (const longest of waiting.keys()) {
      if (total <= UNSENT_MAX || longest === response) break;
      forget(longest);
      longest.destroy();
    }
  }
  response.end(body);
}

function forget(response: ServerResponse): void {
  total -= waiting.get(response) ?? 0;
  waiting.delete(response);
}
