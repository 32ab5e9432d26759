// Runs a backup operation on a machine on behalf of the leader, and relays a snapshot between two machines. Both can
// take hours, so they use connections of their own. backup-commands.ts builds the commands.

import { loginFailure, openCommand, tailOf } from "../../../core/machine/ssh/channel.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import { withDeadline } from "../../../core/machine/ssh/lifetime.ts";
import { asRoot } from "../../../core/machine/ssh/shell.ts";
import { type Connection, type ConnectOptions, overSsh } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import {
  type BackupOperation,
  backupCommand,
  inputOf,
  type Transfer,
  type TransferSide,
  transferCommands,
} from "./backup-commands.ts";
import { explainBackup } from "./backup-errors.ts";

/** The manifest of some 400,000 files. */
const OUTPUT_BYTES_MAX = 32 * 2 ** 20;

/** How much longer than the timeout on the machine the member waits, in milliseconds. */
export const GRACE_MS = 10_000;

/** A machine that writes gigabytes may answer late. */
export const SILENCE_MS = 30_000;

/**
 * Runs a backup operation on a machine, over a separate connection, and returns the output. The gate of an
 * exclusive unit still decides whether it may start, as for a timer.
 * Rejects with "backup-...", "restic-missing", "unit-not-loaded", "timeout", "output-too-long" or why there is no connection.
 */
export const doBackup = (
  connect: ConnectOptions,
  unit: string,
  operation: BackupOperation,
  limitS: number,
): Promise<string> =>
  overSsh({ ...connect, silenceMs: SILENCE_MS }, async (connection) => {
    const limits = { limitMs: limitS * 1_000 + GRACE_MS, outputBytesMax: OUTPUT_BYTES_MAX };
    const argv = backupCommand(unit, operation, limitS);
    const stdin = inputOf(operation);
    const { exitCode, stdout, stderr } = await runAsRoot(connection, argv, { ...limits, stdin });
    if (exitCode === 0) return stdout;

    throw explainBackup(`${stdout}\n${stderr}`, connection.at);
  });

/**
 * Relays a snapshot from the machine of one service to a directory beside the data of another. The machines need no access to
 * each other. Rejects as `doBackup` does, or with "interrupted".
 */
export const transferSnapshot = (
  source: ConnectOptions,
  target: ConnectOptions,
  transfer: Transfer,
  signal: AbortSignal,
): Promise<void> =>
  overSsh({ ...source, silenceMs: SILENCE_MS }, (from) =>
    overSsh({ ...target, silenceMs: SILENCE_MS }, async (to) => {
      const { send, receive } = transferCommands(transfer);
      const limitMs = transfer.limitS * 1_000 + GRACE_MS;
      const deadline = { clock: to.clock, limitMs, what: "copying the snapshot", at: to.at };

      try {
        await withDeadline(Promise.race([relay(from, send, to, receive), aborted(signal)]), deadline);
      } catch (error) {
        // This only saves work: a side that is not reached fails on its closed stream, or at its timeout.
        await Promise.allSettled([runAsRoot(from, send.cancel), runAsRoot(to, receive.cancel)]);
        throw error;
      }
    }),
  );

async function relay(
  from: Connection,
  send: TransferSide,
  to: Connection,
  receive: TransferSide,
): Promise<void> {
  const [sender, receiver] = await Promise.all([start(from, send), start(to, receive)]);
  receiver.channel.resume();

  // The receiver would fail at an early end, and its error could hide the sender's.
  sender.channel.pipe(receiver.channel, { end: false });
  await Promise.all([sender.ended().then(() => receiver.channel.end()), receiver.ended()]);
}

async function start(connection: Connection, { command }: TransferSide) {
  const channel = await openCommand(connection, asRoot(connection.user, command));
  const stderr = tailOf(channel.stderr);
  const closed = new Promise<unknown>((resolve) => channel.on("close", resolve));

  const ended = async (): Promise<void> => {
    const exitCode = await connection.life.during(closed);
    const failure = loginFailure(channel, connection);
    if (failure) throw failure;
    if (exitCode !== 0) throw explainBackup(stderr(), connection.at);
  };

  return { channel, ended };
}

const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_resolve, reject) => {
    const abort = () => reject(new FlotillaError("interrupted", "the client has disconnected"));
    if (signal.aborted) abort();
    else signal.addEventListener("abort", abort);
  });
