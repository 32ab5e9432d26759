import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { servePage } from "../../src/cli/commands/ui.ts";
import { openAccess } from "../../src/cli/connection/page-token.ts";
import type { Session } from "../../src/cli/session.ts";
import { systemClock } from "../../src/util/clock.ts";
import { type ServedCluster, served } from "../api/served.ts";
import { programArguments } from "../runner/compiled.ts";

for (const signal of ["SIGINT", "SIGHUP"]) {
  test(`the page's address works with its key alone, until ${signal} revokes the token behind it`, async () => {
    const cluster = await served(["m1"], { page: { html: "<h1>page</h1>", css: "", js: "" } });
    const { tokens } = cluster.replica.state;
    const endpoint = `unix://${cluster.socket}`;

    const client = spawn(
      process.execPath,
      [
        ...programArguments("src/cli/main.ts"),
        "--endpoint",
        endpoint,
        "ui",
        "--no-open",
        "--role",
        "operate",
      ],
      { stdio: ["ignore", "pipe", "pipe"] },
    );

    const complaints = text(client.stderr);
    const [line] = await once(client.stdout, "data");
    const { origin, hash } = new URL(String(line).trim());

    const ask = async (path: string, key?: string) => {
      const headers = key === undefined ? {} : { Authorization: `Bearer ${key}` };
      const response = await fetch(origin + path, { headers });
      return [response.status, await response.text()] as const;
    };

    assert.equal(await ask("/"), [200, "<h1>page</h1>"]);
    assert.is((await ask("/v1/units"))[0], 401);
    assert.is((await ask("/v1/units", "guessed"))[0], 401);

    const key = hash.replace("#token=", "");
    assert.match((await ask("/v1/units", key))[1], /"units":\[\]/);

    // The token has the role that was asked for, although the socket itself would make an admin.
    assert.is((await ask("/v1/tokens", key))[0], 403);
    assert.equal(
      [...tokens.values()].map(({ role }) => role),
      ["operate"],
    );
    assert.not.ok(JSON.stringify([...tokens.values()]).includes(key));

    client.kill(signal);
    assert.equal(await once(client, "exit"), [0, null]);
    assert.is(await complaints, "Serving the web UI. Press Ctrl-C to stop.\n");
    assert.is(tokens.size, 0);
    await cluster.end();
  });
}

test("a request is repeated if the member has closed the idle connection, but not if it refuses a new one", async () => {
  const used = new Set();
  let isRefusing = false;
  const member = createServer(({ socket }, response) => {
    if (isRefusing || used.has(socket)) return socket.destroy();

    used.add(socket);
    response.end("{}");
  });
  await once(member.listen(0, "127.0.0.1"), "listening");

  const endpoint = { kind: "http", host: "127.0.0.1", port: member.address().port };
  const page = await servePage({ endpoint, clock: systemClock }, 0, async () => "secret");
  const status = async () => (await fetch(new URL("/page.js", page.address))).status;

  try {
    assert.equal([await status(), await status()], [200, 200]);
    isRefusing = true;
    assert.is(await status(), 502);
  } finally {
    page.end();
    member.close();
  }
});

test("the member learns that the page wants the progress of a move", async () => {
  const member = createServer(({ headers }, response) => response.end(headers["prefer"]));
  await once(member.listen(0, "127.0.0.1"), "listening");

  const endpoint = { kind: "http", host: "127.0.0.1", port: member.address().port };
  const page = await servePage({ endpoint, clock: systemClock }, 0, async () => "secret");
  const { origin, hash } = new URL(page.address);
  const headers = { Authorization: hash.replace("#token=", "Bearer "), Prefer: "respond-async" };

  try {
    const response = await fetch(`${origin}/v1/move`, { method: "POST", headers });
    assert.is(await response.text(), "respond-async");
  } finally {
    page.end();
    member.close();
  }
});

test("a revocation signs the page out and ends the command, also without a leader", async () => {
  const cluster = await served(["m1"]);
  const client = spawn(
    process.execPath,
    [...programArguments("src/cli/main.ts"), "--endpoint", `unix://${cluster.socket}`, "ui", "--no-open"],
    { stdio: ["ignore", "pipe", "pipe"] },
  );

  try {
    const [complaints, exit] = [text(client.stderr), once(client, "exit")];
    const { origin, hash } = new URL(String(await once(client.stdout, "data")).trim());
    const headers = { Authorization: hash.replace("#token=", "Bearer ") };
    const watch = () => fetch(`${origin}/v1/watch`, { headers });
    const open = (await watch()).text().catch(() => "cut");

    const [name] = cluster.replica.state.tokens.keys();
    await cluster.ask("DELETE", `/v1/tokens/${name}`);
    loseLeader(cluster);
    assert.is(await open, "cut");

    const refused = await watch();
    assert.is(refused.status, 401);
    assert.match(await refused.text(), `${name} has been revoked`);
    assert.equal(await exit, [1, null]);
    assert.match(await complaints, `stop.\nError: the web UI's token ${name} has been revoked\nHint: `);
    assert.is(cluster.replica.state.tokens.size, 0);
  } finally {
    client.kill();
    await cluster.end();
  }
});

function loseLeader({ consensus }: ServedCluster): void {
  const status = consensus.status();
  consensus.status = () => ({ ...status, leader: undefined });
}

// The command has heard nothing in these minutes, as on a laptop that sleeps.
for (const minutes of [55, 61]) {
  for (const hasLeader of [true, false]) {
    for (const isRevoked of [true, false]) {
      const situation = `after ${minutes} minutes, ${hasLeader ? "with" : "without"} a leader`;

      test(`${situation}, a token ${isRevoked ? "stays revoked" : "is replaced"}`, async () => {
        let aheadMs = 0;
        const clock = { ...systemClock, wall: () => Date.now() + aheadMs };
        const cluster = await served(["m1"], { front: { clock } });
        const { tokens } = cluster.replica.state;

        try {
          const { signal } = new AbortController();
          const connection = { endpoint: { kind: "unix", path: cluster.socket }, clock } as const;
          const session = { client: createClient(connection), connection, clock, signal } as Session;
          const access = await openAccess(session, "operate");
          const first = access.last();

          if (isRevoked) await cluster.ask("DELETE", `/v1/tokens/${first?.name}`);
          if (!hasLeader) loseLeader(cluster);
          aheadMs = minutes * 60_000;

          const secret = await access.secret(true).catch((error) => error.code);
          if (isRevoked) assert.equal([secret, tokens.size], ["token-revoked", 0]);
          else if (hasLeader) assert.ok(secret === access.last()?.secret && secret !== first?.secret);
          else assert.is(secret, undefined);
        } finally {
          await cluster.end();
        }
      });
    }
  }
}

test.run();
