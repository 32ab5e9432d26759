// For transfers that are too large for exec.ts, which keeps everything in memory.
//
// Commands whose input or output has any length. They have no time limit, but reject with "timeout" after `stallMs` without
// progress. They also reject with "login-failed", "channel-refused" or the connection's end. Any exit code is an answer.

import { setImmediate as nextTurn } from "node:timers/promises";
import { expectGarbage } from "../../../util/heap.ts";
import { closeCommand, loginFailure, openCommand, tailOf } from "./channel.ts";
import type { CommandResult } from "./exec.ts";
import { withDeadline } from "./lifetime.ts";
import type { Connection } from "./ssh.ts";

export type CommandStatus = Pick<CommandResult, "exitCode" | "stderr">;

/** So much is encrypted in one turn of the event loop, which also has to renew leases. */
const SLICE_BYTES = 256 * 1024;

/**
 * Runs a command, and reads `input` only as fast as the command does. If the command exits early, the rest is not read.
 * `finishMs` is the time that the command has after the end of its input.
 */
export async function feedCommand(
  connection: Connection,
  argv: readonly string[],
  input: AsyncIterable<Buffer>,
  stallMs: number,
  finishMs: number = stallMs,
): Promise<CommandStatus> {
  const { channel, inTime, status } = await start(connection, argv, stallMs);
  let isClosed = false;
  let onWritten = (): void => {};

  // A closed channel completes no write.
  channel.resume().once("close", () => {
    isClosed = true;
    onWritten();
  });

  const write = (slice: Buffer): Promise<void> =>
    new Promise((resolve) => {
      onWritten = resolve;
      channel.write(slice, () => resolve());
    });

  try {
    for await (const chunk of input) {
      expectGarbage();

      for (let at = 0; at < chunk.length && !isClosed; at += SLICE_BYTES) {
        await inTime(write(chunk.subarray(at, at + SLICE_BYTES)));
        await nextTurn();
      }

      if (isClosed) break;
    }

    channel.end();
    return await status(finishMs);
  } finally {
    closeCommand(channel);
  }
}

/** Runs a command, and yields its output. The command waits while the output is not taken. */
export async function* readCommand(
  connection: Connection,
  argv: readonly string[],
  stallMs: number,
): AsyncGenerator<Buffer, CommandStatus> {
  const { channel, inTime, status } = await start(connection, argv, stallMs);
  const output: AsyncIterator<Buffer> = channel.end()[Symbol.asyncIterator]();
  try {
    for (let next = await inTime(output.next()); !next.done; next = await inTime(output.next())) {
      yield next.value;
    }

    return await status();
  } finally {
    channel.destroy();
  }
}

async function start(connection: Connection, argv: readonly string[], stallMs: number) {
  const { at, clock, life } = connection;
  const channel = await openCommand(connection, argv);
  const stderr = tailOf(channel.stderr);
  const closed = new Promise<number | null | undefined>((resolve) => channel.once("close", resolve));

  const inTime = <T>(work: Promise<T>, limitMs: number = stallMs): Promise<T> =>
    withDeadline(life.during(work), { clock, limitMs, what: "the transfer", at }).catch((error) =>
      Promise.reject(loginFailure(channel, connection) ?? error),
    );

  const status = async (limitMs?: number): Promise<CommandStatus> => {
    const exitCode = (await inTime(closed, limitMs)) ?? undefined;
    const failure = loginFailure(channel, connection);
    if (failure) throw failure;

    return { exitCode, stderr: stderr() };
  };

  return { channel, inTime, status };
}
