import { once } from "node:events";
import { createServer, type Server } from "node:http";
import * as https from "node:https";
import { type AddressInfo, connect } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createSender } from "../../src/api/client/sender.ts";
import { limit, serverLimits } from "../../src/daemon/serve.ts";
import { systemClock } from "../../src/util/clock.ts";
import { createAuthority } from "../core/raft/certificates.ts";

const servers: Server[] = [];

test.after(() => {
  for (const server of servers) server.close().closeAllConnections();
});

async function limited(more: object = {}) {
  const server = createServer({ ...serverLimits, ...more });
  servers.push(server);
  limit(server, "connection", 2, (_request, response) => void response.end("served"));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;

  const send = async (request: string) => {
    const socket = connect(port, "127.0.0.1");
    socket.write(request);
    return text(socket);
  };

  return { port, send };
}

const get = "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";

test("a connection too many is answered, and closed", async () => {
  const { port, send } = await limited();
  const idle = [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")];
  await Promise.all(idle.map((socket) => once(socket, "connect")));
  await new Promise(setImmediate);

  const refused = await send(get);
  assert.match(refused, /^HTTP\/1\.1 503 /);
  assert.match(refused, /Retry-After: 1\r\n/);
  assert.match(refused, '"code":"too-many-connections"');

  for (const socket of idle) socket.destroy();
  for (let tries = 0; ; tries++) {
    if (/served$/.test(await send(get))) break;
    assert.ok(tries < 100, "a place that was freed is not given to anybody");
  }
});

test("headers without end are refused by length and by time, with a code", async () => {
  const { send } = await limited();
  const long = await send(`GET / HTTP/1.1\r\nHost: x\r\nX-Long: ${"x".repeat(70_000)}\r\n\r\n`);
  assert.match(long, /^HTTP\/1\.1 431 .*"code":"head-too-long"/s);

  const impatient = await limited({ headersTimeout: 50, connectionsCheckingInterval: 20 });
  const slow = await impatient.send("GET / HTTP/1.1\r\nHost: ");
  assert.match(slow, /^HTTP\/1\.1 408 .*"code":"request-timeout"/s);
  assert.match(await send("what?\r\n\r\n"), /^HTTP\/1\.1 400 .*"code":"request-malformed"/s);
});

test("a slow TLS handshake gets a disconnection, which the client retries", async () => {
  const credentials = await (await createAuthority()).issue("m1");
  const server = https.createServer(credentials);
  servers.push(server);

  // The first handshake is reported as late when the client has already sent its request.
  let connections = 0;
  server.on("secureConnection", (socket) => {
    const late = Object.assign(new Error("TLS handshake timeout"), { code: "ERR_TLS_HANDSHAKE_TIMEOUT" });
    if (++connections === 1) server.emit("tlsClientError", late, socket);
  });

  limit(server, "secureConnection", 8, (_request, response) => void response.end("served"));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;
  const tls = { ...credentials, checkServerIdentity: () => undefined };
  const endpoint = { kind: "https", host: "127.0.0.1", port, tls } as const;
  const { send } = createSender({ endpoint, clock: systemClock, retryForMs: 60_000 });
  assert.is(await send({ method: "GET", path: "/" }), "served");
  assert.is(connections, 2);
});

test("a request that arrives too slowly is sent again", async () => {
  const server = createServer();
  servers.push(server);

  let requests = 0;
  limit(server, "connection", 8, (request, response) => {
    if (++requests > 1) return void response.end("served");
    server.emit(
      "clientError",
      Object.assign(new Error(), { code: "ERR_HTTP_REQUEST_TIMEOUT" }),
      request.socket,
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const endpoint = { kind: "http", host: "127.0.0.1", port: (server.address() as AddressInfo).port } as const;
  const { send } = createSender({ endpoint, clock: systemClock, retryForMs: 60_000 });
  assert.is(await send({ method: "GET", path: "/" }), "served");
});

test.run();
