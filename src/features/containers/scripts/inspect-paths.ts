import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** See path-state.sh. */
export const pathStates = ["empty", "contents", "mounted", "unmounted", "network"] as const;

/** What is at a path: a SQLite database, another file that is not empty, only empty directories, or anything else. */
export const holdings = ["sqlite", "bytes", "directories", "other"] as const;

export interface InspectedPath {
  /** Its position in the request. */
  readonly index: number;
  readonly exists: boolean;
  readonly state: (typeof pathStates)[number];
  readonly holds: (typeof holdings)[number];
  readonly path: string;
}

/** A network file system may hang. */
const LIMIT_S = 20;

export async function inspectPaths(
  connection: Connection,
  paths: readonly string[],
): Promise<InspectedPath[]> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text:
      shellScript("features/containers/scripts/path-state.sh") +
      shellScript("features/containers/scripts/inspect-paths.sh"),
    args: paths,
    isStrict: true,
    killAfterS: LIMIT_S,
    limitMs: 1_000 * (LIMIT_S + 5),
    failure: { code: "data-command-failed" },
  });

  return [...stdout.matchAll(/^(\d+) (yes|no) (\w+) (\w+) (.+)$/gm)].map(
    ([, index, exists, state, holds, path = ""]) => ({
      index: Number(index),
      exists: exists === "yes",
      state: state as InspectedPath["state"],
      holds: holds as InspectedPath["holds"],
      path,
    }),
  );
}
