// Reads the state of the mesh's filter over the leader's connection.

import { contains } from "../../../bootstrap/firewall.ts";
import { MESH_CONFIG_FILE, MESH_UNIT_FILE, parseConfig } from "../../../bootstrap/mesh/files.ts";
import { BLOCK_PRIORITY, DECLINED_LINE, PEER_PRIORITY } from "../../../bootstrap/mesh/filter.ts";
import { MESH_INTERFACE } from "../../../bootstrap/subnet.ts";
import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { valuesOfKey } from "../../../util/key-lines.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { type FilterReading, STRAY_PACKETS_MAX } from "../decisions.ts";

/** Rejects with "mesh-failed", and as `runScript` does. */
async function readMeshFilter(
  connection: Connection,
  last: FilterReading | undefined,
): Promise<FilterReading> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/mesh/scripts/read-filter.sh", {
      INTERFACE: MESH_INTERFACE,
      CONFIG_FILE: MESH_CONFIG_FILE,
      UNIT_FILE: MESH_UNIT_FILE,
      DECLINED_LINE,
      PEER_PRIORITY,
      BLOCK_PRIORITY,
    }),
    // sudo would log the whole script at each reading.
    isPiped: true,
    args: last ? [String(last.dropped + STRAY_PACKETS_MAX)] : [],
    failure: { code: "mesh-failed", message: (why) => `cannot inspect the mesh's filter: ${why}` },
  });

  return parseReading(stdout);
}

export function parseReading(output: string): FilterReading {
  const valuesOf = (key: string): string[] => valuesOfKey(output, key);
  const [setting] = valuesOf("setting");
  const transfers = valuesOf("transfer").map((line) => line.split("\t"));

  return {
    setting: setting === "installed" || setting === "declined" ? setting : "none",
    isBlocking: valuesOf("blocks").length > 0,
    dropped: Number(valuesOf("dropped")[0] ?? 0),
    peers: parseConfig(valuesOf("config").join("\n")).peers.map(({ address, publicKey, endpoint }) => ({
      address,
      isAdmitted: valuesOf("admits").some((source) => contains(source, endpoint)),
      receivedBytes: Number(transfers.find(([key]) => key === publicKey)?.[1] ?? 0),
    })),
  };
}

const operations = (bind: BindOperation) => ({ readMeshFilter: bind(readMeshFilter, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
