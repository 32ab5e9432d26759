import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { dial } from "../../../src/core/raft/dial.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

const { lookup } = dns;
const server = createServer((socket) => socket.destroy());

test.after(() => {
  dns.lookup = lookup;
  server.close();
});

test("attempts wait for an unanswered lookup, and continue after its failure", async () => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  const answers = [];
  dns.lookup = (_name, _options, answer) => answers.push(answer);

  const clock = createVirtualClock();
  const connection = new Promise((connected) =>
    dial({ host: "m1.test", port: server.address().port }, clock, { connected, failed: () => {} }),
  );

  await clock.advance(10_000);
  assert.is(answers.length, 1);

  answers[0](new Error("no answer"));
  await clock.advance(20_000);
  assert.is(answers.length, 2);

  answers[1](null, [{ address: "127.0.0.1", family: 4 }]);
  (await connection).destroy();
});

test.run();
