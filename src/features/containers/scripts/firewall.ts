import { filesDirectory } from "../../../core/lease/paths.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { FirewallSettings } from "../decisions/published-ports.ts";

/** Starts or updates flotilla-firewall.service. Returns why its last repair failed, if it did. */
export async function maintainFirewall(
  connection: Connection,
  { publicPorts, filteredPorts, privatePorts, machines }: FirewallSettings,
): Promise<string | undefined> {
  const ranges = [publicPorts, filteredPorts].map((ports) =>
    ports.map(({ protocol, first, last }) => `${protocol}:${first}:${last}`),
  );

  const stdin = shellScript("features/containers/scripts/firewall.sh", { FILES: filesDirectory });
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/containers/scripts/firewall-start.sh"),
    args: [
      [...ranges, privatePorts, machines].map((words) => words.join(" ")).join("\n"),
      String(Buffer.byteLength(stdin)),
    ],
    stdin,
    limitMs: 30_000,
    failure: { code: "port-check-failed" },
  });

  return stdout.trim() || undefined;
}
