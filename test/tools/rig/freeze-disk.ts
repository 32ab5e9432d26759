import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { Machine } from "./machine.ts";
import { initPid } from "./power.ts";

const script = fileURLToPath(new URL("./freeze-disk.sh", import.meta.url));

/**
 * Runs `use` while all writes to a machine's own file system hang. A process that waits for it cannot be killed, so the rig could
 * not be removed: a separate process thaws it however this one ends.
 */
export async function withFrozenDisk<T>(machine: Machine, mountPoint: string, use: () => Promise<T>) {
  // The root is an overlay, which cannot be frozen, so the disk below it is.
  const path =
    mountPoint === "/" ? `${machine.directory}/fs` : `/proc/${initPid(machine.directory)}/root${mountPoint}`;

  const child = spawn("bash", [script, path], { detached: true, stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(child, "exit");
  const thaw = () => void child.stdin.destroy();
  process.prependListener("exit", thaw);

  try {
    await Promise.race([once(child.stdout, "data"), ended]);
    if (child.exitCode !== null) throw new Error(`${mountPoint} on ${machine.name} cannot be frozen`);
    return await use();
  } finally {
    thaw();
    await ended;
    process.off("exit", thaw);
  }
}
