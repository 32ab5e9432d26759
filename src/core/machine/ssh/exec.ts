import { FlotillaError } from "../../../util/error.ts";
import { loginFailure, openCommand, tailOf } from "./channel.ts";
import { withDeadline } from "./lifetime.ts";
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
 * "channel-refused" or the connection's end.
 */
export async function runCommand(
  connection: Connection,
  argv: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  const { limitMs = commandLimitMs, outputBytesMax = outputBytesMaxDefault } = options;
  const { at, clock, life } = connection;
  const channel = await openCommand(connection, argv);
  const stderr = tailOf(channel.stderr);
  const result = new Promise<CommandResult>((resolve, reject) => {
    const chunks: Buffer[] = [];
    let length = 0;
    channel.on("data", (chunk: Buffer) => {
      length += chunk.length;
      if (length <= outputBytesMax) chunks.push(chunk);
      else
        reject(
          new FlotillaError("output-too-long", `${argv[0]}: output exceeds ${outputBytesMax} bytes`, { at }),
        );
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
  channel.end(options.stdin);
  try {
    return await withDeadline(life.during(result), { clock, limitMs, what: describeCommand(argv), at });
  } catch (error) {
    throw loginFailure(channel, connection) ?? error;
  } finally {
    channel.destroy();
  }
}
