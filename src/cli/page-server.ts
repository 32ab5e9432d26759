import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { type ClientOptions, openRequest } from "../api/client/sender.ts";
import { describeError } from "../error.ts";
import { usageError } from "./exit.ts";
import { isOwn } from "./socket-owner.ts";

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
  const endpoints = [connection.endpoint, ...(connection.others ?? [])];
  let turn = 0;
  const pass = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url: path = "/", headers: given } = request;
    const isOpen = method === "GET" && openPaths.includes(path);
    if (!isOpen && !hasKey(request, key))
      return refuse(response, 401, "open the address that flotillactl ui printed");
    const passed = passedHeaders.flatMap((name) => (given[name] === undefined ? [] : [[name, given[name]]]));
    // Without a token the cluster's socket would take anybody for an admin.
    const headers = {
      ...Object.fromEntries(passed),
      authorization: `Bearer ${isOpen ? "none" : await token()}`,
    };
    const endpoint = endpoints[turn % endpoints.length] ?? connection.endpoint;
    const onward = await openRequest(endpoint, { method, path, headers }, connection);
    response.on("close", () => onward.destroy());
    request.pipe(onward);
    const [answer] = (await once(onward, "response")) as [IncomingMessage];
    response.writeHead(answer.statusCode ?? 502, answer.headers);
    answer.on("error", () => response.destroy());
    answer.pipe(response);
  };
  const server = createServer((request, response) => {
    pass(request, response).catch((error) => {
      // The page tries again, and then another member answers.
      turn++;
      if (response.headersSent) response.destroy();
      else refuse(response, 502, describeError(error));
    });
  });
  server.on("connection", (socket: Socket) => isOwn(socket) || socket.destroy());
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
  } catch (error) {
    throw usageError(
      `port ${port} cannot be used: ${describeError(error)}`,
      "leave out --port for a free one.",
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
