// Runs one command over an SSH connection, and collects its output. The machine may hang or print without end, so each
// command has limits for its time and its output. shell.ts builds the command line.

import { isDeepStrictEqual } from "node:util";
import { FlotillaError } from "../../../util/error.ts";
import { closeCommand, loginFailure, openCommand, tailOf } from "./channel.ts";
import { type Lifetime, scaleTimeout, withDeadline } from "./lifetime.ts";
import { asRoot } from "./shell.ts";
import type { Connection } from "./ssh.ts";

export interface CommandResult {
  /** undefined when a signal ended it. */
  readonly exitCode: number | undefined;
  readonly stdout: string;
  /** The same, undecoded. */
  readonly bytes: Buffer;
  /** Its last 2 KiB. */
  readonly stderr: string;
}

export interface CommandOptions {
  readonly stdin?: string | Buffer | undefined;
  readonly limitMs?: number;
  /** More output than this closes the command: "output-too-long". */
  readonly outputBytesMax?: number;
}

const commandLimitMs = 30_000;
const outputBytesMaxDefault = 2 ** 20;

/** A command that nobody waits for any more. Closing its channel does not end it, and it keeps its session until it exits. */
interface Abandoned {
  readonly input: readonly unknown[];
  readonly exited: Promise<unknown>;
}

const abandonedCommands = new WeakMap<Lifetime, Set<Abandoned>>();

function abandon(life: Lifetime, command: Abandoned): void {
  const commands = abandonedCommands.get(life) ?? new Set();
  abandonedCommands.set(life, commands.add(command));
  void command.exited.then(() => commands.delete(command));
}

/** Names a command for an error message, without sudo and without the text of a script. */
function describeCommand(argv: readonly string[]): string {
  const words = (argv[0] === "sudo" ? argv.slice(2) : argv).slice(0, 3).join(" ");
  return /^(ba)?sh -\w*c /.test(words) ? "a shell script" : words;
}

/** Like `runCommand`, but as root. */
export const runAsRoot = (
  connection: Connection,
  argv: readonly string[],
  options?: CommandOptions,
): Promise<CommandResult> => runCommand(connection, asRoot(connection.user, argv), options);

/**
 * Runs a command to its end; any exit code is an answer. Rejects with "timeout", "output-too-long", "login-failed",
 * "channel-refused" or the connection's end. It first waits for an identical command that has timed out, so that periodic
 * commands do not pile up.
 */
export async function runCommand(
  connection: Connection,
  argv: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  const { outputBytesMax = outputBytesMaxDefault } = options;
  const { at, clock, life } = connection;
  const limitMs = scaleTimeout(options.limitMs ?? commandLimitMs, connection);

  const inTime = <T>(work: Promise<T>): Promise<T> =>
    withDeadline(life.during(work), { clock, limitMs, what: describeCommand(argv), at });

  const input = [argv, options.stdin];
  for (const earlier of abandonedCommands.get(life) ?? []) {
    if (isDeepStrictEqual(earlier.input, input)) await inTime(earlier.exited);
  }

  const channel = await openCommand(connection, argv);
  const exited = new Promise((resolve) => channel.once("close", resolve));
  const stderr = tailOf(channel.stderr);

  const result = new Promise<CommandResult>((resolve, reject) => {
    const chunks: Buffer[] = [];
    let length = 0;
    channel.on("data", (chunk: Buffer) => {
      length += chunk.length;
      if (length <= outputBytesMax) {
        chunks.push(chunk);
      } else {
        reject(
          new FlotillaError("output-too-long", `${argv[0]}: output exceeds ${outputBytesMax} bytes`, { at }),
        );
      }
    });

    channel.on("close", (exitCode: number | null = null) => {
      const failure = loginFailure(channel, connection);
      if (failure) return reject(failure);

      const bytes = Buffer.concat(chunks);
      resolve({
        exitCode: exitCode ?? undefined,
        get stdout() {
          return bytes.toString("utf8");
        },
        bytes,
        stderr: stderr(),
      });
    });
  });

  if (options.stdin?.length) {
    // If the command exits after end(), ssh2 keeps the session until the rest of the input is sent, which never happens.
    channel.write(options.stdin, () => channel.end());
  } else {
    channel.end();
  }

  try {
    return await inTime(result);
  } catch (error) {
    abandon(life, { input, exited });
    throw loginFailure(channel, connection) ?? error;
  } finally {
    closeCommand(channel);
  }
}
