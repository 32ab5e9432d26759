import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import * as tls from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { tokensAnswer } from "../../../src/api/contract/token.ts";
import { createRate } from "../../../src/api/server/caller.ts";
import { createMemberFinder } from "../../../src/api/server/members.ts";
import { serveLoopback, serveTls } from "../../../src/daemon/serve.ts";
import { createAuthority } from "../../core/raft/certificates.ts";
import { type Asked, ask, served } from "../served.ts";

const secretOf = () => randomBytes(32).toString("base64url");
const sha256 = (secret: string) => createHash("sha256").update(secret).digest("hex");

/** A cluster's API over TLS, with three tokens. */
async function guarded(options: Parameters<typeof served>[1] = {}) {
  const cluster = await served(["m1"], options);
  const authority = await createAuthority();
  const own = await authority.issue("m1");
  const server = await serveTls({ host: "127.0.0.1", port: 0 }, own, 100, cluster.handle);
  const { port } = server.address() as AddressInfo;
  const secrets = { read: secretOf(), operate: secretOf(), admin: secretOf() };

  for (const [role, secret] of Object.entries(secrets)) {
    const body = { name: `for-${role}`, role, sha256: sha256(secret) };
    assert.is((await cluster.ask("POST", "/v1/tokens", { body })).status, 200);
  }

  const to = { host: "127.0.0.1", port, ca: own.ca, checkServerIdentity: () => undefined };

  const over = (method: string, path: string, asked: Asked = {}, keys = {}) =>
    ask({ ...to, ...keys }, method, path, asked);

  const codeOf = async (secret: string | undefined, method: string, path: string, asked: Asked = {}) => {
    const headers = {
      ...asked.headers,
      ...(secret === undefined ? {} : { Authorization: `Bearer ${secret}` }),
    };

    const { status, json } = await over(method, path, { ...asked, headers });
    return `${status} ${json?.error?.code ?? ""}`.trim();
  };

  const end = async () => {
    server.closeAllConnections();
    server.close();
    await cluster.end();
  };

  return { cluster, authority, over, codeOf, secrets, end };
}

test("over TCP a certificate of the cluster is an admin; without one nothing goes but with a token, as its role says", async () => {
  const { cluster, authority, over, codeOf, secrets, end } = await guarded();
  const { cert, key } = await authority.issue("operator");
  assert.is((await over("GET", "/v1/tokens", {}, { cert, key })).status, 200);

  const stranger = await (await createAuthority()).issue("operator");
  const refused = await over("GET", "/v1/units", {}, { cert: stranger.cert, key: stranger.key });
  assert.equal([refused.status, refused.json.error.code], [401, "unauthenticated"]);
  assert.match(String(refused.headers["www-authenticate"]), "Bearer");
  assert.is(await codeOf(undefined, "GET", "/v1/units"), "401 unauthenticated");
  assert.is(await codeOf(secretOf(), "GET", "/v1/units"), "401 token-unknown");

  const unit = { name: "a.service", text: "[Service]\nExecStart=/bin/true\n" };
  const submit = { body: { units: [unit] } };
  assert.is(await codeOf(secrets.read, "GET", "/v1/units"), "200");
  assert.is(await codeOf(secrets.read, "POST", "/v1/units", submit), "403 forbidden");
  assert.is(await codeOf(secrets.operate, "POST", "/v1/units", submit), "200");
  assert.is(await codeOf(secrets.operate, "GET", "/v1/tokens"), "403 forbidden");
  assert.is(await codeOf(secrets.admin, "GET", "/v1/tokens"), "200");
  assert.is(await codeOf(secrets.read, "GET", "/fleet/v1/units"), "200");
  assert.is(await codeOf(secrets.read, "DELETE", "/fleet/v1/units/a.service"), "403 403");

  // A token is never more than its role, whatever it came over.
  const headers = { Authorization: `Bearer ${secrets.read}` };
  assert.is((await over("GET", "/v1/tokens", { headers }, { cert, key })).status, 403);
  assert.is((await cluster.ask("GET", "/v1/tokens", { headers })).status, 403);

  await cluster.ask("DELETE", "/v1/tokens/for-read");
  assert.is(await codeOf(secrets.read, "GET", "/v1/units"), "401 token-unknown");
  assert.is((await cluster.ask("DELETE", "/v1/tokens/for-read")).status, 404);
  await end();
});

test("a session that is resumed is trusted as it was at first", async () => {
  const { cluster, authority, end } = await guarded();
  const own = await authority.issue("m1");
  const server = await serveTls({ host: "127.0.0.1", port: 0 }, own, 100, cluster.handle);
  const { port } = server.address() as AddressInfo;
  const to = { host: "127.0.0.1", port, ca: own.ca, checkServerIdentity: () => undefined };
  const stranger = await (await createAuthority()).issue("operator");

  for (const [who, keys, status] of [
    ["nobody", {}, 401],
    ["a stranger", { cert: stranger.cert, key: stranger.key }, 401],
    ["a member", await authority.issue("m2"), 200],
  ] as const) {
    const statuses: unknown[] = [];
    let session: Buffer | undefined;
    for (let turn = 0; turn < 2; turn++) {
      const socket = tls.connect({ ...to, ...keys, ...(session ? { session } : {}) });
      socket.on("session", (ticket) => (session = ticket));
      await once(socket, "secureConnect");

      const isResumed = socket.isSessionReused();
      socket.write("GET /v1/tokens HTTP/1.1\r\nHost: m1\r\nConnection: close\r\n\r\n");

      const answer = await text(socket);
      statuses.push([isResumed, Number(answer.split(" ")[1])]);
    }

    assert.equal(
      statuses,
      [
        [false, status],
        [true, status],
      ],
      who,
    );
  }

  server.close();
  await end();
});

test("who is gone before the request is read is not taken for the unix socket", async () => {
  const { cluster, end } = await guarded();
  const unit = { name: "a.service", text: "[Service]\nExecStart=/bin/true\n" };
  await cluster.ask("POST", "/v1/units", { body: { units: [unit] } });

  const server = await serveLoopback(0, 100, cluster.handle);
  const { port } = server.address() as AddressInfo;
  const body = '{"names":["a.service"]}';
  const head = `Host: localhost\r\nIdempotency-Key: ${crypto.randomUUID()}\r\nContent-Length: ${body.length}`;

  const script = `
    const socket = require("net").connect(${port}, "127.0.0.1", () => {
      socket.write(${JSON.stringify(`POST /v1/destroy HTTP/1.1\r\n${head}\r\n\r\n${body}`)});
      socket.resetAndDestroy();
    });`;

  // From another process, while this one does not look.
  for (let n = 0; n < 10; n++) execFileSync(process.execPath, ["-e", script]);
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.ok(cluster.replica.state.units.has("a.service"));

  server.close();
  await end();
});

test("on 127.0.0.1 in the clear whoever is there may read, a token goes as far as ever, and no web page gets in", async () => {
  const { cluster, secrets, end } = await guarded();
  const server = await serveLoopback(0, 10, cluster.handle);
  const { port, address } = server.address() as AddressInfo;
  assert.is(address, "127.0.0.1");

  const over = (method: string, path: string, headers: Record<string, string> = {}) =>
    new Promise<number | undefined>((resolve, reject) => {
      const key = method === "GET" ? {} : { "Idempotency-Key": crypto.randomUUID() };
      const request = http.request({
        host: address,
        port,
        method,
        path,
        headers: { ...headers, ...key },
        agent: false,
      });

      request.on("error", reject).on("response", (response) => {
        response.resume().on("end", () => resolve(response.statusCode));
      });
      request.end(method === "GET" ? undefined : "{}");
    });

  assert.is(await over("GET", "/fleet/v1/units"), 200);
  assert.is(await over("GET", "/v1/units", { Host: `localhost:${port}` }), 200);
  assert.is(await over("POST", "/v1/destroy"), 403);
  assert.is(await over("GET", "/v1/tokens"), 403);
  assert.is(await over("GET", "/v1/tokens", { Authorization: `Bearer ${secrets.admin}` }), 200);
  assert.is(await over("GET", "/v1/units", { Authorization: "Bearer wrong" }), 401);
  assert.is(await over("GET", "/v1/units", { Host: "evil.example.org" }), 401);

  server.closeAllConnections();
  server.close();
  await end();
});

test("whoever asks on 127.0.0.1 without a token sees no value of Environment=, in no listing", async () => {
  const { cluster, secrets, end } = await guarded();
  const server = await serveLoopback(0, 10, cluster.handle);
  const { port } = server.address() as AddressInfo;

  const unit = {
    name: "a.service",
    text:
      "[Service]\nExecStart=/bin/true\nEnvironment=KEY=hunter2 \\\n  MORE=hunter3\nUser=a\n" +
      "Environment=A=1 \\\n# comment\n B=hunter4\nEnvironment=A=1 \\\r\n B=hunter5\r\nEnvironment\\\n=C=hunter6\n" +
      "#Environment=OLD=hunter7\n[Unit]\nDescription=Units of https://user:hunter8@git.example.org/units.git\n",
  };

  await cluster.ask("POST", "/v1/units", { body: { units: [unit] } });

  const read = async (path: string, headers: Record<string, string> = {}) => {
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
    assert.is(answer.status, 200);
    return answer.text();
  };

  const ours = ["/v1/units?text=1", "/v1/units/a.service/revisions?text=1"];
  const listings = [...ours, "/fleet/v1/units", "/fleet/v1/units/a.service"];
  for (const path of listings) {
    const seen = await read(path);
    assert.not.match(seen, "hunter", path);
    assert.match(seen, "ExecStart", path);
    assert.match(seen, "User", path);
    assert.match(await read(path, { Authorization: `Bearer ${secrets.read}` }), /hunter2.*hunter3/s, path);
  }

  assert.not.match(await read("/v1/units?text=1&stale=1"), "hunter");
  server.closeAllConnections();
  server.close();
  await end();
});

test("a request that a member passes on has the role of its sender, not the member's", async () => {
  const { cluster, authority, over, end } = await guarded();
  const { cert, key } = await authority.issue("m2");

  const passedOn = async (standing: string, path: string) =>
    over("GET", path, { headers: { "flotilla-forwarded": standing } }, { cert, key });

  assert.is((await passedOn("read", "/v1/tokens")).status, 403);
  assert.is((await passedOn("anybody", "/v1/tokens")).status, 403);
  assert.is((await passedOn("admin", "/v1/tokens")).status, 200);

  const unit = { name: "a.service", text: "[Service]\nExecStart=/bin/true\nEnvironment=KEY=hunter2\n" };
  await cluster.ask("POST", "/v1/units", { body: { units: [unit] } });
  assert.not.match((await passedOn("anybody", "/v1/units?text=1")).text, "hunter2");
  assert.match((await passedOn("read", "/v1/units?text=1")).text, "hunter2");
  await end();
});

test("a certificate that is revoked opens nothing more, on connections that are open either", async () => {
  const { cluster, authority, end } = await guarded();
  const own = await authority.issue("m1");
  const member = await authority.issue("m2");
  let isRevoked = false;
  const server = await serveTls({ host: "127.0.0.1", port: 0 }, own, 100, cluster.handle, () => isRevoked);
  const { port } = server.address() as AddressInfo;
  const members = () => [{ id: "m1", address: `127.0.0.1:${port - 1}` }];
  const { agent } = createMemberFinder({ id: "m2", members }, member)("m1");

  agent.maxSockets = 1;
  const { cert, key } = member;
  let connections = 0;
  server.on("connection", () => connections++);

  const statusOf = () =>
    new Promise((resolve, reject) => {
      const to = { host: "127.0.0.1", port, ca: own.ca, cert, key, checkServerIdentity: () => undefined };
      const request = https.get({ ...to, path: "/v1/tokens", agent }, (answer) => {
        answer.resume().on("end", () => resolve([answer.statusCode, connections]));
      });
      request.on("error", reject);
    });

  assert.equal(await statusOf(), [200, 1]);
  isRevoked = true;
  assert.equal(await statusOf(), [401, 1]);

  agent.destroy();
  server.closeAllConnections();
  assert.equal(await statusOf(), [401, 2]);

  agent.destroy();
  server.close();
  await end();
});

test("a token ends when it should, is listed without its secret, and its name is given once", async () => {
  let nowMs = Date.parse("2030-01-01T00:00:00Z");
  const { cluster, codeOf, end } = await guarded({ front: { clock: { wall: () => nowMs, now: () => 0 } } });
  const secret = secretOf();
  const body = { name: "short", role: "read", sha256: sha256(secret), expires: "2030-01-01T01:00:00Z" };
  assert.is((await cluster.ask("POST", "/v1/tokens", { body })).status, 200);
  assert.is((await cluster.ask("POST", "/v1/tokens", { body })).json.error.code, "token-exists");
  assert.is(await codeOf(secret, "GET", "/v1/units"), "200");

  nowMs += 3_600_000;
  assert.is(await codeOf(secret, "GET", "/v1/units"), "401 token-expired");

  const listed = await cluster.ask("GET", "/v1/tokens");
  assert.is(tokensAnswer.parse(listed.json).tokens.length, 4);
  assert.not.match(listed.text, sha256(secret));
  await end();
});

test("no secret is ever logged, or told of in events", async () => {
  const boom = new Error("the request could not be read");
  const { cluster, codeOf, secrets, end } = await guarded({
    front: {
      rate: (client) => {
        if (client === "token for-operate") throw boom;
      },
    },
  });

  const wrong = secretOf();
  await codeOf(wrong, "GET", "/v1/units");
  await codeOf(wrong, "GET", `/v1/units?token=${secrets.read}`);
  await codeOf(secrets.read, "POST", `/v1/nothing?token=${secrets.read}`, { body: { secret: secrets.read } });
  assert.is(await codeOf(secrets.operate, "GET", "/v1/units"), "500 internal");
  assert.match(cluster.logged.join("\n"), boom.message);

  const told = cluster.logged.join("\n") + (await cluster.ask("GET", "/v1/events")).text;
  for (const secret of [wrong, ...Object.values(secrets)]) {
    assert.not.match(told, secret);
    assert.not.match(told, sha256(secret));
  }

  await end();
});

test("a client that sends too much is told when to come again; another is not bothered", async () => {
  const clock = { nowMs: 0, now: () => clock.nowMs };
  const { codeOf, over, secrets, end } = await guarded({ front: { rate: createRate(clock, 2) } });

  const flood = async (secret: string) => {
    const answers: string[] = [];
    for (let n = 0; n < 5; n++) answers.push(await codeOf(secret, "GET", "/v1/units"));
    return answers;
  };

  assert.equal(await flood(secrets.read), ["200", "200", "200", "200", "429 rate-limited"]);
  const headers = { Authorization: `Bearer ${secrets.read}` };
  assert.is((await over("GET", "/v1/units", { headers })).headers["retry-after"], "1");
  assert.is(await codeOf(secrets.admin, "GET", "/v1/units"), "200");

  clock.nowMs += 1_000;
  assert.equal((await flood(secrets.read)).slice(1, 3), ["200", "429 rate-limited"]);

  // Guessing is counted as well.
  const guesses = await Promise.all(Array.from({ length: 6 }, () => codeOf(secretOf(), "GET", "/v1/units")));
  assert.is(guesses.filter((guess) => guess === "429 rate-limited").length, 2);
  await end();
});

test("a member's requests for others are counted where they came in", async () => {
  const clock = { now: () => 0 };
  const { authority, over, end } = await guarded({ front: { rate: createRate(clock, 1) } });
  const { cert, key } = await authority.issue("m2");
  const statuses: number[] = [];

  for (let n = 0; n < 5; n++) {
    statuses.push(
      (await over("GET", "/v1/units", { headers: { "Flotilla-Forwarded": "1" } }, { cert, key })).status,
    );
  }

  assert.equal(statuses, [200, 200, 200, 200, 200]);
  assert.is((await over("GET", "/v1/units", { headers: { "Flotilla-Forwarded": "1" } })).status, 401);
  await end();
});

test("expired tokens do not count towards the limit", async () => {
  const cluster = await served([]);
  const { tokens } = cluster.replica.state;

  const add = (name) =>
    tokens.set(name, { name, role: "read", sha256: sha256(name), createdAt: 0, expiresAt: 1 });

  const create = (name) =>
    cluster.ask("POST", "/v1/tokens", { body: { name, role: "read", sha256: sha256(name) } });

  try {
    for (const name of ["ui-0123abcd", "old"]) add(name);
    await create("first");
    assert.equal([...tokens.keys()], ["old", "first"]);

    while (tokens.size < 256) add(`old-${tokens.size}`);
    await create("second");
    assert.equal([...tokens.keys()], ["first", "second"]);
  } finally {
    await cluster.end();
  }
});

test.run();
