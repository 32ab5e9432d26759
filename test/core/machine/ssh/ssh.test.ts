import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runCommand } from "../../../../src/core/machine/ssh/exec.ts";
import { connectSsh } from "../../../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { sshServer } from "../../../cli/ssh-server.ts";
import { waitUntil } from "../../../tools/rig/process.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

test("an sshd that shuts this address out for a while is named as the cause", async () => {
  const sshd = createServer((socket) => socket.on("error", () => {}).end("Not allowed at this time\r\n"));
  await once(sshd.listen(0, "127.0.0.1"), "listening");

  const target = { address: "127.0.0.1", port: sshd.address().port, user: "root", hostKey: undefined };

  // Nobody answers there: sshd comes first.
  const identity = { kind: "agent", socket: "/nonexistent" } as const;
  const problem = await connectSsh({ target, identity, clock: systemClock }, () => undefined).then(
    () => undefined,
    (error) => error,
  );

  sshd.close();
  assert.is(problem?.code, "machine-locked-out");
});

test("a refused connection names rate limits as a cause", async () => {
  const closed = createServer();
  await once(closed.listen(0, "127.0.0.1"), "listening");

  const target = { address: "127.0.0.1", port: closed.address().port, user: "root", hostKey: undefined };
  await once(closed.close(), "close");

  const identity = { kind: "agent", socket: "/nonexistent" } as const;
  const problem = await connectSsh({ target, identity, clock: systemClock }, () => undefined).catch((e) => e);
  assert.match(problem.hint ?? "", "ufw limit");
});

test("a connection outlasts a machine that is busy for 10 s, but not one that is gone", async () => {
  const server = await sshServer();
  const stream = connect(server.port, "127.0.0.1");
  try {
    const clock = createVirtualClock();
    const target = { address: "127.0.0.1", port: server.port, user: "root", hostKey: undefined };
    const identity = { kind: "key", privateKey: readFileSync(server.identity, "utf8") } as const;
    const { life } = await connectSsh({ target, identity, stream, clock }, () => undefined);

    stream.pause();
    await clock.advance(10_000);
    assert.is(life.reason, undefined);

    await clock.advance(20_000);
    assert.is(life.reason?.code, "machine-silent");
  } finally {
    stream.destroy();
    server.end();
  }
});

test("a command that exits or times out without reading a large input gives its session back", async () => {
  const server = await sshServer(true);
  const stream = connect(server.port, "127.0.0.1");

  try {
    const clock = createVirtualClock();
    const target = { address: "127.0.0.1", port: server.port, user: "root", hostKey: undefined };
    const identity = { kind: "key", privateKey: readFileSync(server.identity, "utf8") } as const;
    const connection = await connectSsh({ target, identity, stream, clock }, () => undefined);
    const options = { stdin: Buffer.alloc(5 * 2 ** 20), limitMs: 1_000 };

    for (const [index, ending] of ["exit", "timeout"].entries()) {
      const command = Promise.allSettled([runCommand(connection, [ending], options)]);
      await waitUntil(20_000, "the input arrives", () => server.channels[index]?.readableLength > 0);

      const channel = server.channels[index];
      await (ending === "exit" ? channel.close() : clock.advance(1_000));
      await command;

      // sshd counts a session until the client has closed it too.
      await waitUntil(
        20_000,
        `the client closes after the ${ending}`,
        () => channel.incoming.state === "closed",
      );
    }
  } finally {
    stream.destroy();
    server.end();
  }
});

test.run();
