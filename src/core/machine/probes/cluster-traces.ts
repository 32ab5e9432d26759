import { shellScript } from "../../../util/shell-script.ts";
import { runDirectory, unitDirectory } from "../../lease/paths.ts";
import { runScript } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";

/** What a cluster has left on a machine, found without registering there. */
export interface ClusterTraces {
  /** The cluster that the machine obeys in this boot; null: none yet. */
  readonly obeys: string | null;
  /** The units that were pushed there, with systemd's ActiveState. */
  readonly units: readonly { readonly name: string; readonly active: string }[];
}

const script = shellScript("core/machine/probes/cluster-traces.sh", {
  RUN_DIRECTORY: runDirectory,
  UNIT_DIRECTORY: unitDirectory,
}).trimEnd();

/** Only looks: the leader that the machine obeys does not notice. */
export async function findClusterTraces(connection: Connection): Promise<ClusterTraces> {
  const { stdout } = await runScript(connection, { shell: "sh", text: script });
  return parseClusterTraces(stdout);
}

export function parseClusterTraces(output: string): ClusterTraces {
  const lines = output.split("\n").map((line) => line.split(" "));
  return {
    obeys: lines.find(([word]) => word === "obeys")?.[1] ?? null,
    units: lines.flatMap(([word, name = "", active = ""]) => (word === "unit" ? [{ name, active }] : [])),
  };
}
