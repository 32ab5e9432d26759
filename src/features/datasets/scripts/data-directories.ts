import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { DatasetPaths } from "../state/datasets.ts";

/** A directory of a dataset on one machine. */
export interface DataDirectory {
  readonly kind: "data" | "set-aside" | "snapshots";
  readonly path: string;
  /** The last placement in which the service used it; 0 if none is recorded. */
  readonly stay: number;
  /** Null if measuring took too long. */
  readonly bytes: number | null;
  readonly modifiedMs: number | null;
}

const LIST_MS_MAX = 60_000;
const DELETE_MS_MAX = 600_000;

async function run(connection: Connection, args: readonly string[], limitMs: number): Promise<string> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/datasets/scripts/directories.sh"),
    isPiped: true,
    args,
    limitMs,
    failure: { code: "data-command-failed" },
  });
  return stdout;
}

export async function listData(connection: Connection, paths: DatasetPaths): Promise<DataDirectory[]> {
  const { directory, repository = "", mounts = [] } = paths;
  return parseDirectories(await run(connection, ["list", directory, repository, ...mounts], LIST_MS_MAX));
}

export function parseDirectories(output: string): DataDirectory[] {
  const lines = output.matchAll(/^(data|set-aside|snapshots)\t(\d+)\t(\d*)\t(\d*)\t(.+)$/gm);
  return [...lines].map(([, kind, stay, bytes, modified, path = ""]) => ({
    kind: kind as DataDirectory["kind"],
    path,
    stay: Number(stay),
    bytes: bytes ? Number(bytes) : null,
    modifiedMs: modified ? 1000 * Number(modified) : null,
  }));
}

export async function deleteData(
  connection: Connection,
  directory: string,
  found: DataDirectory,
): Promise<void> {
  await run(connection, ["delete", directory, found.path, String(found.stay)], DELETE_MS_MAX);
}

export async function deleteSuperseded(
  connection: Connection,
  directory: string,
  stay: number,
): Promise<void> {
  await run(connection, ["superseded", directory, String(stay)], DELETE_MS_MAX);
}
