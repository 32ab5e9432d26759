import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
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

test.run();
