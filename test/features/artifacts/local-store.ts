import "../../features.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { openArtifactStore } from "../../../src/features/artifacts/scripts/store.ts";

/** The artifact store of a machine, in a directory of this host. */
export const localStore = (directory: string, env = {}) =>
  openArtifactStore(async ([program = "", ...args], input) => {
    const child = spawn(program, args, { env: { ...process.env, ...env } });

    // A refusal comes before the input is read.
    child.stdin.on("error", () => child.stdin.destroy()).end(input);

    const [[exitCode], stdout, stderr] = await Promise.all([
      once(child, "exit"),
      child.stdout.toArray(),
      child.stderr.toArray(),
    ]);

    return { exitCode, bytes: Buffer.concat(stdout), stderr: stderr.join("") };
  }, directory);

/** For tests without a power cut. It syncs only the named files, because `sync -f` waits for the writes of the whole host. */
export const scratchStore = (directory: string) =>
  localStore(directory, { "BASH_FUNC_sync%%": '() { shift; command sync -d "$@"; }' });
