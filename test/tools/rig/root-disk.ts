import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { command } from "./command.ts";

const script: string = fileURLToPath(new URL("./root-disk.sh", import.meta.url));

export const rootImageOf = (directory: string): string => `${directory}/root.img`;

export function createRootDisk(directory: string, sizeGb: number): void {
  command("bash", script, "create", directory, `${sizeGb}G`);
}

/** Makes `upper` accessible on the host after a power cut. The machine must be off. */
export function mountRootDisk(directory: string): void {
  command("bash", script, "mount", directory);
}

export function removeRootDisk(directory: string): void {
  if (existsSync(rootImageOf(directory))) command("bash", script, "remove", directory);
}
