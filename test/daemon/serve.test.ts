import { once } from "node:events";
import { createServer as createPlainServer } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  askMember,
  createMemberAgent,
  createMemberFinder,
  forwardRequest,
} from "../../src/api/server/members.ts";
import { createAuthority } from "../core/raft/certificates.ts";

test("a member that has rebooted is asked over a new connection, not over one that was kept", async () => {
  const authority = await createAuthority();
  const credentials = await authority.issue("m1");
  const sockets = new Set<Socket>();

  const server = createServer({ ...credentials, requestCert: true }, (request, response) => {
    if (sockets.has(request.socket)) return void request.socket.destroy();
    sockets.add(request.socket);
    response.end("{}");
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const to = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const agent = createMemberAgent();
  const ask = () => askMember({ to, credentials, agent, path: "/" }, 5_000);

  await Promise.all([ask(), ask()]);
  await new Promise(setImmediate); // Until both connections are kept.
  assert.equal(await ask(), {});
  assert.is(sockets.size, 3);

  agent.destroy();
  server.close();
});

test("a request is passed on to the member that leads, and never to this one", async () => {
  const authority = await createAuthority();
  const credentials = await authority.issue("m1");
  const leader = createServer({ ...credentials, requestCert: true }, (request, response) => {
    response.end(`${request.url} as ${request.headers["flotilla-forwarded"]}`);
  });

  await once(leader.listen(0, "127.0.0.1"), "listening");

  // The API is on the port after Raft's.
  const address = `127.0.0.1:${(leader.address() as AddressInfo).port - 1}`;
  const members = () => ["m1.1", "m2.1"].map((id) => ({ id, address, isVoter: true, announced: undefined }));
  const findMember = createMemberFinder({ id: "m1.1", members }, credentials);
  assert.equal(
    [findMember("m1.1"), findMember("m3.1"), findMember(undefined)],
    [undefined, undefined, undefined],
  );

  const front = createPlainServer(async (request, response) => {
    const call = findMember("m2.1");
    const { signal } = new AbortController();
    if (call) {
      await forwardRequest({ ...call, request, response, signal, role: "read", body: Buffer.alloc(0) });
    }
  });

  await once(front.listen(0, "127.0.0.1"), "listening");
  const answer = await fetch(`http://127.0.0.1:${(front.address() as AddressInfo).port}/v1/units`);
  assert.is(await answer.text(), "/v1/units as read");

  for (const server of [front, leader]) {
    server.close();
    server.closeAllConnections();
  }
});

test.run();
