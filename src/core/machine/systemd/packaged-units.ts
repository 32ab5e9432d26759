import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { runCommand } from "../ssh/exec.ts";
import type { Connection } from "../ssh/ssh.ts";

const LIMIT_MS = 3_000;

/** The units among these that a package of the machine provides, and that run there. */
export async function findPackagedUnits(connection: Connection, names: readonly string[]): Promise<string[]> {
  const argv = ["bash", "-c", shellScript("core/machine/systemd/packaged-units.sh")];
  const stdin = `${names.join("\n")}\n`;
  const { exitCode, stdout, stderr } = await runCommand(connection, argv, { stdin, limitMs: LIMIT_MS });
  if (exitCode !== 0)
    throw new FlotillaError("survey-failed", `systemctl show failed: ${stderr}`, { at: connection.at });
  return stdout.split("\n").filter((name) => names.includes(name));
}
