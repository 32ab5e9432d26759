import { FlotillaError } from "../../error.ts";
import { filesDirectory } from "../../lease/paths.ts";
import { shellScript } from "../../shell-script.ts";
import { runAsRoot } from "../ssh/exec.ts";
import type { Connection } from "../ssh/ssh.ts";

/** Writes a proxy's environment file, and reloads the proxy if it runs with another. Rejects with "reload-failed". */
export async function setUpstreams(connection: Connection, unit: string, text: string): Promise<void> {
  const script = shellScript("machine/systemd/upstreams.sh");
  const argv = ["sh", "-c", script, "flotilla-upstreams", unit, `${filesDirectory}/${unit}.upstreams`, text];
  const { exitCode, stderr } = await runAsRoot(connection, argv);
  if (exitCode !== 0)
    throw new FlotillaError("reload-failed", `could not update the upstreams: ${stderr.split("\n")[0]}`, {
      at: unit,
    });
}
