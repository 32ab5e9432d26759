// Operations on a machine's pool: measuring how much space each dataset and its snapshots take, and deleting snapshots
// to free some. ../controller/pools.ts calls them.

import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { Trim } from "../decisions/pool-relief.ts";
import type { DatasetUsage } from "../decisions/pool-space.ts";
import { btrfsScript } from "./program.ts";
import { withSubvolumeFunctions } from "./storage.ts";

const LIMIT_MS = 600_000;

export const usageScript = (): string =>
  withSubvolumeFunctions(shellScript("features/datasets/scripts/pool-usage.sh"));

async function run(connection: Connection, text: string, args: readonly string[]): Promise<string> {
  const failure = { code: "data-command-failed" };
  return (
    await runScript(connection, { shell: "bash", text, isPiped: true, args, limitMs: LIMIT_MS, failure })
  ).stdout;
}

/** By directory, for those that exist on the machine. Null if measuring took too long. */
type Usages = Map<string, DatasetUsage | null>;

export const measurePool = async (connection: Connection, directories: readonly string[]): Promise<Usages> =>
  parseUsages(await run(connection, usageScript(), ["usage", ...directories]));

export function parseUsages(output: string): Usages {
  const sections = output.split(/^dataset /m).slice(1);
  return new Map(sections.map((text) => [text.slice(0, text.indexOf("\n")), parseUsage(text)]));
}

function parseUsage(text: string): DatasetUsage | null {
  if (/^unmeasured$/m.test(text)) return null;

  const rows = [...text.matchAll(/^(data|latest|set-aside|history) (\d+) (\d+) (.+)$/gm)].map(
    ([, kind = "", bytes, fileBytes, path = ""]) => ({
      kind,
      bytes: Number(bytes),
      fileBytes: Number(fileBytes),
      path,
    }),
  );

  const sum = (...kinds: string[]): number =>
    rows.reduce((total, { kind, bytes }) => total + (kinds.includes(kind) ? bytes : 0), 0);

  const { bytes = 0, fileBytes = 0 } = rows.find(({ kind }) => kind === "data" || kind === "latest") ?? {};
  return {
    bytes: sum("data", "latest", "set-aside", "history"),
    snapshotBytes: sum("latest", "history"),
    historyBytes: sum("history"),
    setAsideBytes: sum("set-aside"),
    overwrittenBytes: Math.max(0, bytes - fileBytes),
    // A stream leaves out overwritten blocks, and has shared ones only once.
    copyBytes: Math.min(bytes, fileBytes),
    latest: rows
      .find(({ kind }) => kind === "latest")
      ?.path.split("/")
      .at(-2),
    isRefused: /^refused /m.test(text),
  };
}

/** Whether the machine has a complete snapshot from the standby assignment with this number. */
export const hasReplica = async (
  connection: Connection,
  directory: string,
  number: number,
): Promise<boolean> =>
  (await run(connection, usageScript(), ["replica", directory, String(number)])).includes(
    `${directory}.copies/`,
  );

export async function trimSnapshots(
  connection: Connection,
  { directory, percent, former }: Trim,
): Promise<void> {
  const text = `BACKUP_DIRECTORY=$1; shift\n${btrfsScript()}`;
  await run(connection, text, [directory, "trim", String(percent), former?.latest ?? ""]);
}
