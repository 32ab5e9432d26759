import { shellScript } from "../../../util/shell-script.ts";
import { runScript } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";

/** The units among these that a package of the machine provides, and that run there. */
export async function findPackagedUnits(connection: Connection, names: readonly string[]): Promise<string[]> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("core/machine/systemd/packaged-units.sh"),
    asUser: true,
    stdin: `${names.join("\n")}\n`,
    limitMs: 3_000,
    failure: { code: "survey-failed", message: (stderr) => `systemctl show failed: ${stderr}` },
  });
  return stdout.split("\n").filter((name) => names.includes(name));
}
