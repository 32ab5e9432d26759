import { PassThrough } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openBusChannel, openCommand, openSftp, openTcp } from "../../../../src/core/machine/ssh/channel.ts";
import { runCommand } from "../../../../src/core/machine/ssh/exec.ts";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";

/** An sshd that takes `openMs` of virtual time to open a channel. Commands end when the test closes their channels. */
function slowMachine(openMs, patienceMs = 0) {
  let nowMs = 0;
  const timers = new Set<{ atMs; run }>();

  const after = (ms, run) => {
    const timer = { atMs: nowMs + ms, run };
    timers.add(timer);
    return () => timers.delete(timer);
  };

  const pass = async (seconds) => {
    for (let second = 0; second <= seconds; second++, nowMs += 1_000) {
      for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
      await nextTurn();
    }
  };

  const channels: PassThrough[] = [];

  const open = (...args) =>
    after(openMs, () => {
      const channel = Object.assign(new PassThrough({ emitClose: false }), { stderr: new PassThrough() });
      channels.push(channel);
      args.at(-1)(undefined, channel);
      channel.push(Buffer.from("<flotilla-output>"));
    });

  const client = { exec: open, sftp: open, forwardOut: open, openssh_forwardOutStreamLocal: open };
  const clock = { now: () => nowMs, after };
  const connection = { user: "root", at: "m1", life: createLifetime(), clock, client, patienceMs } as never;
  return { connection, channels, pass };
}

const outcomeOf = (work) =>
  work.then(
    () => "done",
    (error) => error.code,
  );

test("a channel of any kind that opens after its deadline is closed", async () => {
  const { connection: to, channels, pass } = slowMachine(100_000);
  const outcomes = [openCommand(to, ["cat"]), openSftp(to), openTcp(to, 80), openBusChannel(to)].map(
    outcomeOf,
  );

  await pass(101);
  assert.equal(await Promise.all(outcomes), Array(4).fill("timeout"));
  assert.equal(
    channels.map(({ destroyed }) => destroyed),
    Array(4).fill(true),
  );
});

test("the timeouts of a channel and of its command grow with the connection's", async () => {
  const { connection, channels, pass } = slowMachine(35_000, 40_000);
  const outcome = outcomeOf(runCommand(connection, ["true"]));
  await pass(100);
  channels[0].emit("close", 0);
  assert.is(await outcome, "done");
});

test("a command that has timed out is not started again until it has ended", async () => {
  const { connection, channels, pass } = slowMachine(0);
  const run = (stdin) => outcomeOf(runCommand(connection, ["df"], { stdin }));
  for (let attempt = 0; attempt < 3; attempt++) {
    const outcome = run("a");
    await pass(32);
    assert.is(await outcome, "timeout");
  }

  assert.is(channels.length, 1);
  const outcomes = [run("a"), run("b")];
  await pass(2);
  assert.is(channels.length, 2, "a command with other input does not wait");

  channels[0].emit("close", 0);
  await pass(2);
  for (const channel of channels) channel.emit("close", 0);
  assert.equal(await Promise.all(outcomes), ["done", "done"]);
});

test.run();
