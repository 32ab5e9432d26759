import { spawn } from "node:child_process";
import { copyFile, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isCompiled, sharedClient } from "../runner/compiled.ts";

/** What a program did. */
export interface Ran {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number | null;
}

/** A program that takes longer hangs. */
const maxRunMs = 120_000;

/** The bundled client, in a directory of its own, so that start-up and exit are the real ones. */
export async function buildClient(): Promise<{ file: string; remove(): Promise<void> }> {
  const directory = await mkdtemp(join(tmpdir(), "flotillactl-"));
  const remove = () => rm(directory, { recursive: true });
  const [file, build] = [join(directory, "flotillactl.mjs"), join(directory, "build")];

  try {
    await copyFile(new URL("launcher.mjs", import.meta.url), file);
    if (isCompiled) await symlink(sharedClient, build);
    else await (await import("./bundle-client.ts")).bundleClient(build);
  } catch (error) {
    await remove();
    throw error;
  }

  return { file, remove };
}

/** Runs it; `interrupt` is the Ctrl-C. `isUnread`: whoever reads its output is gone from the start. */
export function runClient(
  file: string,
  args: readonly string[],
  options: {
    endpoint: string;
    cwd?: string;
    env?: NodeJS.ProcessEnv;
    interrupt?: AbortSignal;
    isUnread?: boolean;
  },
): Promise<Ran> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [file, ...args], {
      cwd: options.cwd ?? tmpdir(),
      env: { PATH: process.env["PATH"], FLOTILLACTL_ENDPOINT: options.endpoint, ...options.env },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: maxRunMs,
      killSignal: "SIGKILL",
    });

    let stdout = "";
    let stderr = "";
    if (options.isUnread) child.stdout.destroy();
    child.stdout.on("data", (chunk) => (stdout += chunk));
    child.stderr.on("data", (chunk) => (stderr += chunk));
    child.on("error", reject);
    options.interrupt?.addEventListener("abort", () => child.kill("SIGINT"));
    child.on("close", (exitCode) => resolve({ stdout, stderr, exitCode }));
  });
}
