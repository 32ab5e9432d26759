// Reads a unit's journal and the output of `systemctl status` from its machine, for commands such as `flotillactl
// journal`. Each call has an SSH connection of its own.

import { FlotillaError } from "../../../util/error.ts";
import { loginFailure, openCommand, tailOf } from "../ssh/channel.ts";
import { type CommandResult, runAsRoot } from "../ssh/exec.ts";
import { closedByUs } from "../ssh/lifetime.ts";
import { asRoot } from "../ssh/shell.ts";
import { type ConnectOptions, connectSsh, overSsh, pinnedHostKey } from "../ssh/ssh.ts";

export interface JournalOptions {
  readonly units: readonly string[];
  readonly lines: number | "all";
  /** journalctl's --output: "short", "json", ... */
  readonly output: string;
  readonly follow: boolean;
  /** Further options of journalctl. */
  readonly flags?: readonly string[];
}

export function journalCommand({ units, lines, output, follow, flags = [] }: JournalOptions): string[] {
  const base = [
    "journalctl",
    "--quiet",
    "--no-pager",
    ...units.map((unit) => `--unit=${unit}`),
    `--lines=${lines}`,
    `--output=${output}`,
    ...flags,
  ];

  return follow ? [...base, "--follow"] : base;
}

export function statusCommand(unit: string): string[] {
  return ["systemctl", "status", "--full", "--no-pager", "--lines=10", "--", unit];
}

/**
 * The unit's journal, piece by piece, as fast as the reader takes it. It uses its own connection, which ends with the
 * iteration, so that no journal can delay a renewal. Aborting `signal` ends it without an error.
 */
export async function* streamJournal(
  connect: ConnectOptions,
  journal: JournalOptions,
): AsyncGenerator<Buffer, void> {
  const connection = await connectSsh(connect, pinnedHostKey(connect.target));
  const { at, life } = connection;
  const abort = () => life.end(new FlotillaError("aborted", "the journal request was cancelled", { at }));
  connect.signal?.addEventListener("abort", abort);

  try {
    if (connect.signal?.aborted) return;

    const channel = await openCommand(connection, asRoot(connection.user, journalCommand(journal)));
    const stderr = tailOf(channel.stderr);
    let exitCode: number | null = 0;

    channel.on("exit", (code: number | null) => {
      exitCode = code;
    });

    for await (const chunk of channel) {
      if (connect.signal?.aborted) return;
      yield chunk;
    }

    const failure = life.reason ?? loginFailure(channel, connection);
    if (failure) throw failure;
    if (exitCode !== 0) throw new FlotillaError("journal-failed", `journalctl failed: ${stderr()}`, { at });
  } catch (error) {
    if (!connect.signal?.aborted) throw error;
  } finally {
    connect.signal?.removeEventListener("abort", abort);
    connection.life.end(closedByUs(connection.at));
  }
}

/** The output of `systemctl status`, with any exit code (3: inactive unit, 4: unknown unit). */
export const unitStatus = (connect: ConnectOptions, unit: string): Promise<CommandResult> =>
  overSsh(connect, (connection) => runAsRoot(connection, statusCommand(unit)));
