import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createStrangerLimit } from "../../../src/core/raft/stranger-limit.ts";

test("of many who say nothing the first goes; whoever is known stays", async () => {
  const limit = createStrangerLimit();
  const accepted = [];
  const server = createServer((socket) => {
    socket.on("error", () => {});
    accepted.push(socket);
    limit.add(socket);
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const clients = [];

  for (let n = 0; n < 18; n++) {
    clients.push(connect(port, "127.0.0.1").on("error", () => {}));
    while (accepted.length <= n) await new Promise(setImmediate);
    if (n === 0) limit.markIdentified(accepted[0]);
  }

  assert.equal(accepted.map(({ destroyed }) => destroyed).slice(0, 4), [false, true, false, false]);
  for (const client of clients) client.destroy();
  server.close();
});

test.run();
