import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import pLimit from "p-limit";
import type { Client } from "ssh2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import {
  checkCommand,
  checkHealth,
  describeRefusal,
  judgeAnswer,
  questionOf,
} from "../../../../src/features/health/scripts.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { localLogin } from "../../../core/machine/ssh/local-login.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

const http = { kind: "http", port: 8080, path: "/ready" } as const;
const redis = { kind: "redis", port: 6379 } as const;

test("what is asked", () => {
  assert.is(questionOf({ kind: "tcp", port: 1 }), undefined);
  assert.is(questionOf(redis), "PING\r\n");
  assert.match(questionOf(http) ?? "", /^GET \/ready HTTP\/1\.1\r\nHost: 127\.0\.0\.1:8080\r\n.*\r\n\r\n$/s);
});

test("what an answer says, once its first line is whole", () => {
  const verdict = (check: typeof http | typeof redis, answer: string) => {
    const result = judgeAnswer(check, answer);
    return result && (result.kind === "good" ? "good" : result.reason);
  };

  assert.is(verdict(http, "HTTP/1.1 2"), undefined);
  assert.is(verdict(http, "HTTP/1.1 204 No Content\r\n"), "good");
  assert.is(verdict(http, "HTTP/1.0 302 Found\r\n"), "good");
  assert.is(verdict(http, "HTTP/1.1 503 Service Unavailable\r\n"), "HTTP 503");
  assert.is(verdict(http, "SSH-2.0-OpenSSH\r\n"), "port 8080 did not return a valid http response");
  assert.is(verdict(redis, "+PONG\r\n"), "good");
  assert.is(verdict(redis, "-NOAUTH Authentication required.\r\n"), "good");
  assert.is(
    verdict(redis, "-LOADING Redis is loading the dataset in memory\r\n"),
    "redis: LOADING Redis is loading the dataset in memory",
  );
  assert.is(verdict(redis, "HTTP/1.1 400\r\n"), "port 6379 did not return a valid redis response");
});

test("a command has a time limit, and says nothing", () => {
  const run = (command: string, ms: number) => {
    const [program = "", ...args] = checkCommand("root", command, ms);
    const { status, signal, stdout, stderr, error } = spawnSync(program, args, {
      encoding: "utf8",
      timeout: 50_000,
    });
    assert.is(error, undefined, "the command or its child outlived the time limit");
    return [status ?? signal, stdout + stderr];
  };

  assert.equal(run("echo much; echo more >&2; exit 3", 5_000), [3, ""]);
  assert.equal(run("test 1 = 1", 5_000), [0, ""]);
  assert.ok([137, "SIGKILL"].includes(run("sleep 60 & sleep 60", 200)[0] as string));
  assert.equal(checkCommand("ops", "true", 2_000).slice(0, 3), ["sudo", "-n", "timeout"]);
});

test("why a port could not be asked", () => {
  const refusal = (reason: number, message: string) =>
    new FlotillaError("channel-refused", "cannot open port 80", {
      at: "m1",
      cause: Object.assign(new Error(message), { reason }),
    });

  assert.is(describeRefusal(refusal(2, "Connection refused")), "cannot open port 80: Connection refused");
});

test("what sshd refuses counts against a port, but a refused session is no answer of the unit", async () => {
  const refused = Object.assign(new Error("open failed"), { reason: 2 });
  const client = {
    exec: (_command: string, opened: (error: Error) => void) => opened(refused),
    forwardOut: (...asked: unknown[]) => (asked[4] as (error: Error) => void)(refused),
  } as unknown as Client;

  const life = createLifetime();
  const clock = createVirtualClock();
  const connection = { client, user: "root", at: "m1", clock, life };
  const checking = checkHealth(connection, { kind: "exec", command: "true" }, 1_000);

  await new Promise(setImmediate);
  await clock.advance(10_000);

  const command = await checking;
  assert.is(command.kind, "unable");
  assert.match(command.kind === "good" ? "" : command.reason, /MaxSessions/);
  assert.is((await checkHealth(connection, { kind: "tcp", port: 1 }, 1_000)).kind, "bad");
});

test("without forwarding, a command asks the port", async () => {
  const connection = localLogin();
  let forwards = 0;
  connection.client.forwardOut = (...asked) => {
    forwards++;
    asked[4](Object.assign(new Error("open failed"), { reason: 1 }));
  };

  let respond = (_socket) => {};
  const server = createServer((socket) => socket.on("error", () => {}).once("data", () => respond(socket)));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address();

  const ask = async (check, response, limitMs = 30_000) => {
    respond = (socket) => (response === undefined ? socket.end() : socket.write(response));
    const result = await checkHealth(connection, { ...check, port }, limitMs);
    return `${result.kind} ${result.reason ?? ""}`.replace(String(port), "P").trim();
  };

  try {
    assert.is(await ask({ kind: "tcp" }), "good");
    assert.is(await ask(http, "HTTP/1.1 200 OK\r\n"), "good");
    assert.is(await ask(http, "HTTP/1.1 503 No\r\n"), "bad HTTP 503");
    assert.is(await ask(http), "bad port P closed the connection without a response");
    assert.is(await ask(redis, "+PONG\r\n"), "good");
    assert.is(await ask({ ...redis, role: "master" }, "*3\r\n$6\r\nmaster\r\n:1\r\n"), "good");
    assert.match(await ask(redis, "", 500), /^bad .*timed out/);
  } finally {
    server.close();
  }

  assert.is(await ask({ kind: "tcp" }), "bad cannot open port P: Connection refused");
  assert.is(forwards, 1);
});

test("a failure is put down to a snapshot only if its pause has not ended before", async () => {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-`);
  const lock = `${directory}/web-pause`;

  const isPaused = async (endS: number) => {
    writeFileSync(lock, "");
    utimesSync(lock, 0, Date.now() / 1000 + endS);

    const check = { kind: "exec", command: "false" };
    return (await checkHealth(localLogin(), check, 30_000, [`${directory}/other`, lock])).isPaused;
  };

  try {
    // The last one is what a clock that was set back leaves.
    assert.equal(
      [await isPaused(60), await isPaused(-5), await isPaused(3_600)],
      [true, undefined, undefined],
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a login shell that exits is no answer of the unit", async () => {
  const result = await checkHealth(localLogin({ shell: "true" }), { kind: "exec", command: "true" }, 30_000);
  assert.is(result.kind, "unable");
});

test("no more at once than the limit, in order, whatever fails", async () => {
  const inTurn = pLimit(2);
  const began: number[] = [];
  let running = 0;
  let most = 0;

  const work = (number: number) => async () => {
    began.push(number);
    most = Math.max(most, ++running);
    await new Promise((resolve) => setTimeout(resolve, 2));
    running--;
    if (number === 1) throw new Error("one");

    return number;
  };

  const done = await Promise.allSettled([0, 1, 2, 3, 4].map((number) => inTurn(work(number))));
  assert.equal(began, [0, 1, 2, 3, 4]);
  assert.is(most, 2);
  assert.equal(
    done.map(({ status }) => status),
    ["fulfilled", "rejected", "fulfilled", "fulfilled", "fulfilled"],
  );
});

test("of a redis that is asked for its role, the first word of the answer counts", () => {
  const as = (role: "master" | "replica", answer: string) =>
    judgeAnswer({ kind: "redis", port: 6379, role }, answer);

  const master = "*3\r\n$6\r\nmaster\r\n:3129659\r\n*0\r\n";
  const slave = "*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:9000\r\n$9\r\nconnected\r\n:3167038\r\n";
  assert.is(questionOf({ kind: "redis", port: 1, role: "master" }), "ROLE\r\n");
  assert.equal(as("master", master), { kind: "good" });
  assert.equal(as("replica", slave), { kind: "good" });
  assert.equal(as("master", slave), { kind: "bad", reason: "the Redis role is replica" });
  assert.equal(as("replica", master), { kind: "bad", reason: "the Redis role is master" });
  assert.is(as("master", "*3\r\n$6\r\nmaste"), undefined);
  assert.equal(as("master", "-NOAUTH Authentication required.\r\n"), {
    kind: "bad",
    reason: "redis: NOAUTH Authentication required.",
  });
  assert.is(as("master", "HTTP/1.1 400 Bad Request\r\nA: b\r\nC: d\r\n\r\n")?.kind, "bad");
});

test.run();
