import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect, createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isOwn } from "../../src/cli/commands/ui.ts";

const hosts = ["127.0.0.1", ...(existsSync("/proc/net/tcp6") ? ["::ffff:127.0.0.1"] : [])];

for (const host of hosts) {
  test(`a connection to ${host} is accepted only from this user`, async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");

    const client = connect(server.address().port, host);
    const [socket] = await once(server, "connection");
    const { getuid } = process;

    try {
      assert.ok(isOwn(socket));
      process.getuid = () => getuid() + 1;
      assert.not.ok(isOwn(socket));
    } finally {
      process.getuid = getuid;
      client.destroy();
      server.close();
    }
  });
}

test("a connection of an unknown owner is refused", () => {
  assert.not.ok(
    isOwn({ remoteAddress: "127.0.0.1", remotePort: 1, localAddress: "127.0.0.1", localPort: 2 }),
  );
});

test.run();
