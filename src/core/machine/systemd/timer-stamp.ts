import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { runScript } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";

/**
 * Advances the file in which systemd keeps the last run of a persistent timer to `recordedMs`, unless it is newer. Resolves with
 * its time in milliseconds since the epoch; undefined: the machine has no such file. Rejects with "timer-stamp-failed".
 */
export async function advanceStamp(
  connection: Connection,
  timer: string,
  recordedMs: number | undefined,
): Promise<number | undefined> {
  const { exitCode, stdout, stderr } = await runScript(connection, {
    shell: "bash",
    text: shellScript("core/machine/systemd/timer-stamp.sh"),
    name: "flotilla-timer-stamp",
    args: [timer, String(recordedMs ?? 0)],
  });
  if (exitCode === 0 && /^(\d{4,15}\n)?$/.test(stdout)) return stdout === "" ? undefined : Number(stdout);

  throw new FlotillaError(
    "timer-stamp-failed",
    `cannot update the time of the last run: ${stderr || stdout}`,
    {
      at: timer,
      hint: "check that /var/lib/systemd/timers is writable on the machine",
    },
  );
}
