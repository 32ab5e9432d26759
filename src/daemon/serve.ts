// The API listens in three places: on a unix socket for local administrators, on 127.0.0.1, and over TLS. This file
// opens those servers, and limits their connections so that strangers cannot crowd out the members.
// api/server/server.ts handles the requests.

import { once } from "node:events";
import { chmodSync, mkdirSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import * as https from "node:https";
import { connect, type Socket } from "node:net";
import { dirname } from "node:path";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Entrance } from "../api/server/caller.ts";
import { json, sendReply } from "../api/server/route.ts";
import type { Credentials } from "../core/raft/connection.ts";
import { createStrangerLimit } from "../core/raft/stranger-limit.ts";
import { FlotillaError } from "../util/error.ts";

/** As long as the client waits for a slow connection. */
const HANDSHAKE_MS_MAX = 10_000;

type Handle = (request: IncomingMessage, response: ServerResponse, entrance: Entrance) => void;

/** Serves the API on a unix socket, for its owner and group only. */
export async function serveSocket(path: string, connectionsMax: number, handle: Handle): Promise<Server> {
  mkdirSync(dirname(path), { recursive: true });
  if (await isServed(path)) {
    throw new FlotillaError("socket-taken", "the socket is in use by another flotillad", { at: path });
  }

  rmSync(path, { force: true });
  const server = createServer(serverLimits);
  limit(server, "connection", connectionsMax, (...request) => handle(...request, "socket"));
  await once(server.listen(path), "listening");
  chmodSync(path, 0o660);

  return server;
}

/** Serves the API without encryption, to this host only. */
export async function serveLoopback(port: number, connectionsMax: number, handle: Handle): Promise<Server> {
  const server = createServer(serverLimits);
  limit(server, "connection", connectionsMax, (...request) => handle(...request, "loopback"));
  await once(server.listen(port, "127.0.0.1"), "listening");
  return server;
}

/** Serves the API over TLS 1.3. Without a host it listens on all addresses. Clients without a certificate may have a token. */
export async function serveTls(
  at: { readonly host: string | undefined; readonly port: number },
  credentials: Credentials,
  connectionsMax: number,
  handle: Handle,
  isRevoked: (certificate: string) => boolean = () => false,
): Promise<Server> {
  const options = {
    ...credentials,
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_MS_MAX,
    minVersion: "TLSv1.3" as const,
  };

  const server = https.createServer({ ...options, ...serverLimits });
  const certificates = new WeakMap<object, string>();

  const isTrusted = (socket: Duplex): boolean => {
    const certificate = certificateIn(socket as TLSSocket);
    if (certificate === undefined || isRevoked(certificate)) return false;

    certificates.set(socket, certificate);
    return true;
  };

  // Checked for each request, because connections last long.
  const answer = (request: IncomingMessage, response: ServerResponse) => {
    const certificate = certificates.get(request.socket);
    const isGood = certificate !== undefined && !isRevoked(certificate);
    handle(request, response, isGood ? "certificate" : "anybody");
  };

  limit(server, "secureConnection", connectionsMax, answer, isTrusted);
  await once(server.listen(at.port, at.host), "listening");
  return server;
}

/** The fingerprint of the client's certificate. Node also calls a resumed session authorized that never had one. */
const certificateIn = (socket: TLSSocket): string | undefined =>
  socket.authorized ? socket.getPeerCertificate().fingerprint256 : undefined;

/** The file proves nothing: it appears before the socket listens, and outlives its process. */
export function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.on("connect", () => {
      socket.destroy();
      resolve(true);
    });

    socket.on("error", () => resolve(false));
  });
}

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

type Listener = (request: IncomingMessage, response: ServerResponse) => void;

/**
 * Serves at most `connectionsMax` connections with `handle`, and answers what Node refuses with our own errors. Trusted clients are
 * always served, and do not count.
 */
export function limit(
  server: Server,
  opened: "connection" | "secureConnection",
  connectionsMax: number,
  handle: Listener,
  isTrusted: (socket: Duplex) => boolean = () => false,
): void {
  const served = new Map<Duplex, string | undefined>();
  const trusted = new WeakSet<Duplex>();
  const strangerLimit = createStrangerLimit();

  const hasRoomFor = (address: string | undefined): boolean => {
    if (served.size >= connectionsMax) return false;
    const ofAddress = [...served.values()].filter((other) => other === address).length;
    return address === undefined || ofAddress < Math.ceil(connectionsMax * SHARE_OF_ADDRESS);
  };

  server.on("connection", (socket: Socket) => socket.remoteAddress && strangerLimit.add(socket));
  server.on(opened, (socket: Socket) => {
    const { remoteAddress } = socket;
    if (isTrusted(socket)) trusted.add(socket);
    else if (hasRoomFor(remoteAddress)) served.set(socket, remoteAddress);
    else return;

    strangerLimit.markIdentified(socket);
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
  // Node also reports errors of the connection here, such as a slow TLS handshake. A client retries after a disconnection.
  const isOfRequest = code === "ERR_HTTP_REQUEST_TIMEOUT" || code?.startsWith("HPE_");
  if (!isOfRequest || !socket.writable) return void socket.destroy();

  const [status, ours, message] =
    code === "HPE_HEADER_OVERFLOW"
      ? [
          "431 Request Header Fields Too Large",
          "head-too-long",
          `the request headers exceed ${HEAD_BYTES_MAX} bytes`,
        ]
      : code === "ERR_HTTP_REQUEST_TIMEOUT"
        ? ["408 Request Timeout", "request-timeout", "timed out waiting for the request"]
        : ["400 Bad Request", "request-malformed", `malformed HTTP request (${code})`];

  const body = `${JSON.stringify({ error: { code: ours, message } })}\n`;
  const head = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\nConnection: close`;
  socket.end(`HTTP/1.1 ${status}\r\n${head}\r\n\r\n${body}`);
}
