import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { probeAllSshPorts, probeSshPort, waitForPort } from "../../../../src/core/machine/probes/ssh-port.ts";
import { createBudget } from "../../../../src/core/machine/ssh/budget.ts";
import { systemClock } from "../../../../src/util/clock.ts";

const LIMIT_MS = 300;

/** For answers that must not wait for the limit: the test would not end. */
const ENDLESS_MS = 86_400_000;
const opened: Server[] = [];

test.after(() => {
  for (const server of opened) server.close();
});

async function serve(answer: (socket: Socket) => void): Promise<{ address: string; port: number }> {
  const server = createServer((socket) => {
    socket.on("error", () => {});
    answer(socket);
  });
  opened.push(server);
  await once(server.listen(0, "127.0.0.1"), "listening");

  return { address: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

test("sshd speaks first", async () => {
  const sshd = await serve((socket) => socket.write("SSH-2.0-OpenSSH_9.2p1\r\n"));
  assert.is(await probeSshPort(sshd, ENDLESS_MS), "banner");
});

test("a kernel that accepts for an sshd that stands still is a machine that is on", async () => {
  const stopped = await serve(() => {});
  assert.is(await probeSshPort(stopped, LIMIT_MS), "packet");
});

test("so is one that refuses, resets or hangs up, and is known at once", async () => {
  const gone = await serve(() => {});
  await new Promise((resolve) => opened.pop()?.close(resolve));
  assert.is(await probeSshPort(gone, ENDLESS_MS), "packet");
  assert.is(await probeSshPort(await serve((socket) => socket.resetAndDestroy()), ENDLESS_MS), "packet");
  assert.is(await probeSshPort(await serve((socket) => socket.end()), ENDLESS_MS), "packet");
});

/** The kernel drops a SYN while the accept queue is full. This listener accepts nothing until `resume`, and its queue holds two. */
async function withSilentPort(use) {
  const isResumed = new Int32Array(new SharedArrayBuffer(4));

  const resume = () => {
    Atomics.store(isResumed, 0, 1);
    Atomics.notify(isResumed, 0);
  };

  const listener = new Worker(
    `const server = require("node:net").createServer().listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
      require("node:worker_threads").parentPort.postMessage(server.address().port);
      Atomics.wait(require("node:worker_threads").workerData, 0, 0);
    });`,
    { eval: true, execArgv: [], workerData: isResumed },
  );

  const [port] = await once(listener, "message");
  const queued = [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")];
  try {
    await Promise.all(queued.map((socket) => once(socket, "connect")));
    await use({ address: "127.0.0.1", port, user: "root" }, resume);
  } finally {
    for (const socket of queued) socket.destroy();
    await listener.terminate();
  }
}

test("an address behind which nothing is, is silent", () =>
  withSilentPort(async (target) => assert.is(await probeSshPort(target, LIMIT_MS), "silence")));

test("the wait for a silent port ends with its limit, an abort, or the end of the silence", () =>
  withSilentPort(async (target, resume) => {
    const outcome = (limitMs, signal = new AbortController().signal) =>
      waitForPort(target, limitMs, signal).then(
        () => "reachable",
        (error) => error.code,
      );

    const patient = outcome(ENDLESS_MS);
    assert.is(await Promise.race([patient, outcome(LIMIT_MS)]), "machine-silent");
    assert.is(await outcome(ENDLESS_MS, AbortSignal.timeout(1)), "aborted");

    resume();
    assert.is(await patient, "reachable");
  }));

test("nothing is said of a machine that could not even be probed", async () => {
  // Too long for DNS, so the lookup fails without a query.
  const nowhere = { address: "x".repeat(300), port: 22 };
  assert.is(await probeSshPort(nowhere, LIMIT_MS), undefined);

  const sshd = await serve((socket) => socket.write("SSH-2.0-OpenSSH_9.2p1\r\n"));
  const machines = [
    { id: "a", ...sshd },
    { id: "b", ...nowhere },
  ];
  assert.equal(await probeAllSshPorts(machines, ENDLESS_MS, createBudget(systemClock)), { a: "banner" });
});

test.run();
