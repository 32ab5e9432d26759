import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { skipFileIf } from "../../needs.ts";
import { openRig, type Rig, type RigOptions, rigAvailable } from "./rig.ts";

/**
 * Opens a rig named after the test file (pass `import.meta.url`). Where no machines can be booted it says so,
 * which the test runner counts as skipped, and ends the process.
 */
export async function openTestRig(testFile: string, options: Omit<RigOptions, "name">): Promise<Rig> {
  skipFileIf(rigAvailable());
  return await openRig({ ...options, name: `test-${basename(fileURLToPath(testFile)).split(".")[0]}` });
}
