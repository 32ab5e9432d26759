import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { tryCommand } from "./command.ts";
import { rootImageOf } from "./root-disk.ts";

const script: string = fileURLToPath(new URL("./discard-unsynced.pl", import.meta.url));

/** Shuts down the file systems at those of `paths` that are on one of `images`, and returns these paths. */
export function shutDownFileSystems(images: readonly string[], paths: readonly string[]): string[] {
  const { status, stdout, stderr } = tryCommand("perl", [script, ...images, "--", ...paths]);
  if (status !== 0) throw new Error(`cannot shut down ${paths.join(", ")}: ${stderr}`);

  if (stderr !== "") console.error(stderr.trimEnd());
  return stdout.split("\n").filter(Boolean);
}

/** Tests keep the images of data disks and volumes in these directories of the rig. */
const dataImages = (rigDirectory: string): string[] =>
  [rigDirectory, `${rigDirectory}/nas`, `${rigDirectory}/nas/volumes`]
    .filter((directory) => existsSync(directory))
    .flatMap((directory) => readdirSync(directory).map((name) => `${directory}/${name}`))
    .filter((path) => path.endsWith(".img"));

/** One mount point for each file system that this process sees on a loop device. */
function loopMountsOf(pid: number | undefined): string[] {
  let table: string;
  try {
    table = readFileSync(`/proc/${pid}/mountinfo`, "utf8");
  } catch {
    return []; // The machine is between two boots.
  }

  const paths = new Map<string, string>();
  for (const line of table.split("\n")) {
    const [, , device = "", , point = ""] = line.split(" ");
    if (!paths.has(device) && (device.startsWith("7:") || line.includes(" - btrfs /dev/loop"))) {
      paths.set(device, `/proc/${pid}/root${point.replaceAll("\\040", " ")}`);
    }
  }

  return [...paths.values()];
}

/** As `discardUnsynced`, for one data disk of a machine that keeps running. */
export function failDisk(directory: string, init: number | undefined, mountPoint: string): void {
  shutDownFileSystems(dataImages(dirname(directory)), [`/proc/${init}/root${mountPoint}`]);
}

/**
 * Makes the disks of the machine in `directory` lose what was not synced, and returns whether its root disk was among them. A file
 * system in a file, such as a pool, loses its data with the disk that holds the file.
 */
export function discardUnsynced(directory: string, init: number | undefined): boolean {
  const root = `${directory}/fs`;
  const images = [rootImageOf(directory), ...dataImages(dirname(directory))];
  return shutDownFileSystems(images, [root, ...loopMountsOf(init)]).includes(root);
}
