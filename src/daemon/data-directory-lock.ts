import { once } from "node:events";
import { mkdirSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { FlotillaError } from "../util/error.ts";

/**
 * Makes this process the only flotillad in a data directory, until it ends in any way. A second one would
 * mistake a record that the first is writing for a torn tail, and cut it off. Creates the directory if needed. Throws "data-directory-taken".
 */
export async function lockDataDirectory(directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const { dev, ino } = statSync(directory);

  // Node has no flock(2). The name of an abstract socket also belongs to one process, and is free when that has ended.
  const claim = createServer().listen(`\0flotillad ${dev} ${ino}`).unref();
  try {
    await once(claim, "listening");
  } catch (cause) {
    if (!(cause instanceof Error && "code" in cause && cause.code === "EADDRINUSE")) throw cause;

    throw new FlotillaError("data-directory-taken", "the data directory is in use by another flotillad", {
      at: directory,
      hint: "stop the other process (systemctl stop flotillad), or use a different --data-dir",
    });
  }
}
