// After a change of leader, the new one must reach every machine before its lease ends, and a login is slow. So
// followers log in and start the session script in advance. registration.ts later uses such a connection.

import { FlotillaError } from "../../util/error.ts";
import { sessionScript } from "../lease/session.ts";
import { malformedLine, refusal } from "./probes/inventory.ts";
import { sessionEnded } from "./session.ts";
import { type CommandChannel, loginFailure, openCommand, readLines, tailOf } from "./ssh/channel.ts";
import { scaleTimeout, withDeadline } from "./ssh/lifetime.ts";
import { asRoot } from "./ssh/shell.ts";
import type { Connection } from "./ssh/ssh.ts";

/** A connection whose session script waits for a registration. Until then it changes nothing (lease.md, rule 8). */
export interface PreparedConnection extends Connection {
  readonly channel: CommandChannel;
  /** The stderr of the session's process. */
  readonly stderr: () => string;
}

const LIMIT_MS = 20_000;

/**
 * Starts the session script. The login shell, sudo and bash cost far more than the registration, so members do this before they
 * lead. The connection ends with the script. Rejects with "login-failed", "session-...", "timeout" or the connection's end.
 */
export async function prepareSession(connection: Connection): Promise<PreparedConnection> {
  const { at, user, clock, life } = connection;
  const channel = await openCommand(
    connection,
    asRoot(user, ["bash", "-c", sessionScript, "flotilla-session"]),
  );

  const stderr = tailOf(channel.stderr);
  const prepared = new Promise<void>((resolve, reject) => {
    const onLine = (line: string): void => {
      stopReading();
      if (line === "prepared") resolve();
      else reject(line.startsWith("refused") ? refusal(line, at) : malformedLine(line));
    };

    const stopReading = readLines(channel, onLine, () => reject(malformedLine("line too long")));
    channel.on("close", (exitCode: number) => {
      const reason = stderr().replaceAll("\n", "; ") || `exit status ${exitCode}`;
      reject(new FlotillaError("login-failed", `user ${user} cannot run bash as root: ${reason}`, { at }));
    });
  });

  try {
    await withDeadline(life.during(prepared), {
      clock,
      limitMs: scaleTimeout(LIMIT_MS, connection),
      what: "starting the lease session",
      at,
    });
  } catch (error) {
    throw loginFailure(channel, connection) ?? error;
  }

  channel.on("close", () => life.end(sessionEnded(at, stderr())));
  return { ...connection, channel, stderr };
}
