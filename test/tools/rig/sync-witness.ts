import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { discardUnsynced } from "./discard-unsynced.ts";
import type { Rig } from "./rig.ts";
import { createRootDisk, mountRootDisk, removeRootDisk } from "./root-disk.ts";

/**
 * A global sync by any process of the host flushes the disks of all machines, so that a power cut proves little. This leaves an
 * unsynced file on a disk that nothing else uses. The returned function tells, once, whether it has been flushed.
 */
export function plantSyncWitness(rig: Rig): () => boolean {
  const directory = mkdtempSync(`${rig.directory}/witness-`);
  const file = `${directory}/fs/witness`;
  createRootDisk(directory, 1);
  writeFileSync(file, "unsynced");

  return () => {
    discardUnsynced(directory, undefined);
    mountRootDisk(directory);

    const wasFlushed = Boolean(statSync(file, { throwIfNoEntry: false })?.size);
    removeRootDisk(directory);
    rmSync(directory, { recursive: true });
    return wasFlushed;
  };
}
