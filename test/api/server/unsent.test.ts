import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sendWhole } from "../../../src/api/server/route.ts";

test("where answers that nobody reads need too much, whoever has waited longest is cut off", async () => {
  const body = Buffer.alloc(24 * 2 ** 20, "x");
  const server = createServer((_request, response) => sendWhole(response, body));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;
  const closed: number[] = [];
  const silent = [];

  for (const turn of [1, 2, 3, 4]) {
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    const served = once(server, "request");
    socket.write("GET / HTTP/1.1\r\nHost: x\r\n\r\n");

    const [{ socket: other }] = await served;
    other.on("close", () => closed.push(turn));
    silent.push(socket);
  }

  await new Promise((resolve) => setTimeout(resolve, 50));
  assert.equal(closed, [1, 2]);

  const answer = await fetch(`http://127.0.0.1:${port}`);
  assert.is((await answer.arrayBuffer()).byteLength, body.length);

  for (const socket of silent) socket.destroy();
  server.close();
});

test.run();
