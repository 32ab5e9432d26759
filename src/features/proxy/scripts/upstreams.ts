import { filesDirectory } from "../../../core/lease/paths.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** Writes a proxy's environment file, and reloads the proxy if it runs with another. Rejects with "reload-failed". */
export async function setUpstreams(connection: Connection, unit: string, text: string): Promise<void> {
  const script = shellScript("features/proxy/scripts/upstreams.sh");
  const argv = ["sh", "-c", script, "flotilla-upstreams", unit, `${filesDirectory}/${unit}.upstreams`, text];
  const { exitCode, stderr } = await runAsRoot(connection, argv);
  if (exitCode !== 0)
    throw new FlotillaError("reload-failed", `could not update the upstreams: ${stderr.split("\n")[0]}`, {
      at: unit,
    });
}
