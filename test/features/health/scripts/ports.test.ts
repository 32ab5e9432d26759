import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseListeners } from "../../../../src/features/health/scripts.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";

const run = async (script, words, env = process.env) =>
  (
    await promisify(execFile)(
      "bash",
      ["-c", shellScript(`features/health/scripts/${script}`), "bash", ...words],
      {
        env,
      },
    )
  ).stdout;

async function listening(use) {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");

  const { port } = server.address();
  await use(port).finally(() => server.close());
  return port;
}

test("a listener is found with its process", async () => {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-ports-`);
  writeFileSync(`${directory}/systemctl`, "#!/bin/sh\necho MainPID=$PPID\necho ControlGroup=\n", {
    mode: 0o755,
  });

  const env = { ...process.env, PATH: `${directory}:${process.env.PATH}` };
  await listening(async (port) => {
    const found = parseListeners(await run("listeners.sh", ["app.service", String(port)], env));
    assert.equal(
      found.map(({ port, isLoopback, holders }) => [port, isLoopback, holders.map(({ pid }) => pid)]),
      [[port, true, [process.pid]]],
    );
  }).finally(() => rmSync(directory, { recursive: true }));
});

test("loopback is recognized in both address families", () => {
  const addresses = {
    "0100007F": true,
    "3500007F": true,
    "00000000000000000000000001000000": true,
    "0000000000000000FFFF00000100007F": true,
    "00000000": false,
    "7F0200C0": false,
    "00000000000000000000000000000000": false,
    B80D012000000000000000000100007F: false,
  };

  for (const [address, isLoopback] of Object.entries(addresses)) {
    assert.is(parseListeners(`socket 80 ${address}`)[0].isLoopback, isLoopback, address);
  }
});

test("a connection is opened, or fails with the reason", async () => {
  const connect = (port) => run("connect.sh", ["127.0.0.1", String(port), "5"]);
  const port = await listening(async (port) => assert.is(await connect(port), "open\n"));
  assert.is(await connect(port), "closed Connection refused\n");
});

test.run();
