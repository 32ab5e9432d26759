import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { sessionNice, sessionTrial } from "../../lease/session.ts";
import { runScript } from "../script.ts";
import { openCommand, sessionsMin } from "../ssh/channel.ts";
import type { Connection } from "../ssh/ssh.ts";
import { malformedLine, refusal } from "./inventory.ts";

const LIMIT_MS = 10_000;

/** On a busy machine it would be too late to raise sshd's priority only when registering. Without renice it stays as it is. */
const raisePriority = shellScript("core/machine/ssh/renice-sshd.sh", { SESSION_NICE: sessionNice });

/**
 * Tries what a leader needs of a new connection: enough sessions, the login shell, sudo, and the start of the lease session.
 * It does not register (lease.md, rule 8). Rejects with the cause.
 */
export async function prepareLogin(connection: Connection): Promise<void> {
  const { at, user } = connection;
  // In place of the sessions that a leader holds. cat ends with its input.
  const held = await Promise.all(
    Array.from({ length: sessionsMin - 1 }, () => openCommand(connection, ["cat"])),
  );
  const text = `(${raisePriority})\n${sessionTrial}`;
  const { exitCode, stdout, stderr } = await runScript(connection, {
    shell: "bash",
    text,
    limitMs: LIMIT_MS,
  });
  for (const channel of held) channel.end().resume();
  if (stdout.startsWith("refused")) throw refusal(stdout.trim(), at);
  if (exitCode !== 0) {
    const reason = stderr.replaceAll("\n", "; ") || `exit status ${exitCode}`;
    throw new FlotillaError("login-failed", `user ${user} cannot run bash as root: ${reason}`, { at });
  }
  if (stdout !== "hello\n") throw malformedLine(stdout.trim());
}
