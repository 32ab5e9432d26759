import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { json, sendReply } from "../api/server/route.ts";
import { createStrangerLimit } from "../core/raft/stranger-limit.ts";

/** The longest request head, in bytes. A list of names fits in. */
const HEAD_BYTES_MAX = 64 * 1024;
/** The time limits for a request's head and for the whole request, in milliseconds. */
const HEAD_MS_MAX = 10_000;
const REQUEST_MS_MAX = 60_000;
const CHECK_MS = 2_000;
/** One address gets at most this share of the connections. */
const SHARE_OF_ADDRESS = 1 / 4;

/** For `createServer`: limits that Node enforces. */
export const serverLimits = {
  maxHeaderSize: HEAD_BYTES_MAX,
  headersTimeout: HEAD_MS_MAX,
  requestTimeout: REQUEST_MS_MAX,
  connectionsCheckingInterval: CHECK_MS,
} as const;

type Handle = (request: IncomingMessage, response: ServerResponse) => void;

/**
 * Serves at most `connectionsMax` connections with `handle`, and answers what Node refuses with our own errors. Trusted clients are
 * always served, and do not count.
 */
export function limit(
  server: Server,
  opened: "connection" | "secureConnection",
  connectionsMax: number,
  handle: Handle,
  isTrusted: (socket: Duplex) => boolean = () => false,
): void {
  const served = new Map<Duplex, string | undefined>();
  const trusted = new WeakSet<Duplex>();
  const door = createStrangerLimit();
  const hasRoomFor = (address: string | undefined): boolean => {
    if (served.size >= connectionsMax) return false;
    const ofAddress = [...served.values()].filter((other) => other === address).length;
    return address === undefined || ofAddress < Math.ceil(connectionsMax * SHARE_OF_ADDRESS);
  };
  server.on("connection", (socket: Socket) => socket.remoteAddress && door.enter(socket));
  server.on(opened, (socket: Socket) => {
    const { remoteAddress } = socket;
    if (isTrusted(socket)) trusted.add(socket);
    else if (hasRoomFor(remoteAddress)) served.set(socket, remoteAddress);
    else return;
    door.know(socket);
    socket.once("close", () => served.delete(socket));
  });
  server.on("request", (request, response) => {
    if (served.has(request.socket) || trusted.has(request.socket)) handle(request, response);
    else void turnAway(response, connectionsMax);
  });
  server.on("clientError", (error: NodeJS.ErrnoException, socket: Duplex) => refuseRaw(error.code, socket));
}

function turnAway(response: ServerResponse, connectionsMax: number): Promise<void> {
  const message = `too many connections: the limit is ${connectionsMax}, and a quarter of that per address`;
  const error = { code: "too-many-connections", message };
  return sendReply(response, json(503, { error }, { Connection: "close", "Retry-After": "1" }));
}

/** Without a request there is no response object to write to. */
function refuseRaw(code: string | undefined, socket: Duplex): void {
  if (code === "ECONNRESET" || !socket.writable) return void socket.destroy();
  const [status, ours, message] =
    code === "HPE_HEADER_OVERFLOW"
      ? [
          "431 Request Header Fields Too Large",
          "head-too-long",
          `the request headers exceed ${HEAD_BYTES_MAX} bytes`,
        ]
      : code === "ERR_HTTP_REQUEST_TIMEOUT"
        ? ["408 Request Timeout", "request-timeout", "timed out waiting for the request"]
        : ["400 Bad Request", "request-malformed", "malformed HTTP request"];
  const body = `${JSON.stringify({ error: { code: ours, message } })}\n`;
  const head = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\nConnection: close`;
  socket.end(`HTTP/1.1 ${status}\r\n${head}\r\n\r\n${body}`);
}
