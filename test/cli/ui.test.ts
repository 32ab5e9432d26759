import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { servePage } from "../../src/cli/commands/ui.ts";
import { systemClock } from "../../src/util/clock.ts";
import { served } from "../api/served.ts";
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

test("the operator's own credentials replace a revoked token only while there is no leader", async () => {
  let leader: string | undefined = "m1";
  const member = createServer(({ headers }, response) =>
    response.writeHead(headers.authorization ? 401 : 200).end(JSON.stringify({ leader })),
  );
  await once(member.listen(0, "127.0.0.1"), "listening");

  const endpoint = { kind: "http", host: "127.0.0.1", port: member.address().port };
  const temporary = { role: "read", current: () => "revoked" };
  const page = await servePage({ endpoint, clock: systemClock }, 0, async () => "revoked", temporary);
  const { origin, hash } = new URL(page.address);

  const watch = async (): Promise<number> =>
    (await fetch(`${origin}/v1/watch`, { headers: { Authorization: hash.replace("#token=", "Bearer ") } }))
      .status;

  try {
    assert.is(await watch(), 401);
    leader = undefined;
    assert.is(await watch(), 200);
  } finally {
    page.end();
    member.close().closeAllConnections();
  }
});

test.run();
