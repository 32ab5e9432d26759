import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type RequestOptions, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { endianness } from "node:os";
import { buffer } from "node:stream/consumers";
import { type ClientOptions, createSender, openRequest } from "../../api/client/sender.ts";
import { describeError } from "../../util/error.ts";
import { usageError } from "../exit.ts";

/** What the page itself is: the same for everybody, so it needs no key. */
const openPaths = ["/", "/page.css", "/page.js"];
const passedHeaders = ["accept", "content-type", "idempotency-key", "if-none-match"];

export interface PageServer {
  /** The page's address, with the key behind `#`, which browsers send to nobody. */
  readonly address: string;
  end(): void;
}

/**
 * Serves the cluster's page and API on a port of 127.0.0.1, for this user alone. The browser only gets a key for this port. The
 * token that the cluster knows stays in this process.
 */
export async function servePage(
  connection: ClientOptions,
  port: number,
  token: () => Promise<string>,
): Promise<PageServer> {
  const key = randomBytes(24).toString("base64url");
  const forward = createForwarder(connection);
  const pass = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url: path = "/", headers: given } = request;
    const isOpen = method === "GET" && openPaths.includes(path);
    if (!isOpen && !hasKey(request, key))
      return refuse(response, 401, "open the URL printed by flotillactl ui");
    const passed = passedHeaders.flatMap((name) => (given[name] === undefined ? [] : [[name, given[name]]]));
    // Without a token the cluster's socket would take anybody for an admin.
    const headers = {
      ...Object.fromEntries(passed),
      authorization: `Bearer ${isOpen ? "none" : await token()}`,
    };
    const answer = await forward(
      { method, path, headers },
      isOpen ? undefined : await buffer(request),
      response,
    );
    response.writeHead(answer.statusCode ?? 502, answer.headers);
    answer.on("error", () => response.destroy());
    answer.pipe(response);
  };
  const server = createServer((request, response) => {
    pass(request, response).catch((error) => {
      if (response.headersSent) response.destroy();
      else if (request.url === "/") askToWait(response);
      else refuse(response, 502, describeError(error));
    });
  });
  server.on("connection", (socket: Socket) => isOwn(socket) || socket.destroy());
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
  } catch (error) {
    throw usageError(
      `cannot listen on port ${port}: ${describeError(error)}`,
      "omit --port to use any free port",
    );
  }
  return {
    address: `http://127.0.0.1:${(server.address() as AddressInfo).port}/#token=${key}`,
    end: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** Tries each member once. A change is safe to repeat, because it carries an idempotency key. */
function createForwarder(connection: ClientOptions) {
  const { failover } = createSender(connection);
  return async (
    head: RequestOptions,
    body: Buffer | undefined,
    response: ServerResponse,
  ): Promise<IncomingMessage> => {
    for (let left = connection.others?.length ?? 0; ; left--) {
      const endpoint = failover.current();
      try {
        const onward = await openRequest(endpoint, head, connection);
        const stop = failover.monitor(endpoint, () => onward.destroy());
        onward.on("close", stop);
        response.on("close", () => onward.destroy());
        return await new Promise((resolve, reject) =>
          onward.on("response", resolve).on("error", reject).end(body),
        );
      } catch (error) {
        if (response.destroyed) throw error;
        failover.leave(endpoint);
        if (left === 0) throw error;
      }
    }
  };
}

function askToWait(response: ServerResponse): void {
  response.writeHead(502, { "Content-Type": "text/html; charset=utf-8" });
  // A refresh header would only scroll to the fragment that holds the key.
  response.end(
    "<!doctype html><title>Flotilla</title><p>No member of the cluster is responding. Retrying ...</p>" +
      "<script>setTimeout(() => location.reload(), 3000)</script>\n",
  );
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { "Content-Type": "application/json" });
  response.end(
    `${JSON.stringify({ error: { code: status === 401 ? "unauthenticated" : "endpoint-lost", message } })}\n`,
  );
}

function hasKey({ headers }: IncomingMessage, key: string): boolean {
  const [given, wanted] = [headers.authorization ?? "", `Bearer ${key}`].map((text) => Buffer.from(text));
  return given?.length === wanted?.length && timingSafeEqual(given ?? Buffer.of(0), wanted ?? Buffer.of(1));
}

type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

/**
 * Whether the other end of an IPv4 loopback connection belongs to this user. Other users can read the key of the web UI in the
 * process list, where it is an argument of the browser. Only Linux reports the owner; elsewhere the key alone decides.
 */
export function isOwn(socket: Ends): boolean {
  if (process.platform !== "linux") return true;
  // A client with an IPv6 socket connects through an IPv4-mapped address.
  const tables = ["/proc/net/tcp", "/proc/net/tcp6"]
    .filter(existsSync)
    .map((path) => readFileSync(path, "latin1"));
  const theirs = endPattern(socket.remoteAddress, socket.remotePort);
  const ours = endPattern(socket.localAddress, socket.localPort);
  // State 01 is ESTABLISHED. A closed socket is listed as root's.
  const [, owner] =
    new RegExp(`: ${theirs} ${ours} 01 \\S+ \\S+ \\S+ +(\\d+)`, "i").exec(tables.join("")) ?? [];
  // With sudo the browser belongs to the user who called sudo.
  return owner !== undefined && [String(process.getuid?.()), process.env["SUDO_UID"]].includes(owner);
}

function endPattern(address = "", port = 0): string {
  const bytes = Buffer.from(address.split(".").map(Number));
  if (endianness() === "LE") bytes.reverse();
  return `(?:\\w{24})?${bytes.toString("hex")}:${port.toString(16).padStart(4, "0")}`;
}
