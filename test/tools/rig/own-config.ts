import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

let directory: string | undefined;

/** Where this process's flotillactl remembers clusters: not in the home of whoever runs the tests. It goes with the process. */
export function ownConfig(): string {
  if (directory !== undefined) return directory;

  const made = mkdtempSync(join(tmpdir(), "flotilla-config-"));
  process.once("exit", () => rmSync(made, { recursive: true, force: true }));
  return (directory = made);
}
