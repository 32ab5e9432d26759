import { spawn } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { embedScripts } from "../../src/build/bundle-scripts.mjs";

/** What a program did. */
export interface Ran {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number | null;
}

const source = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
/** A program that takes longer hangs. */
const maxRunMs = 120_000;

/** Bootstrap, uninstall and the roles of a member bring the whole cluster along, and have tests of their own. */
const withoutBootstrap: Plugin = {
  name: "without-bootstrap",
  setup(bundle) {
    bundle.onLoad({ filter: /commands\/bootstrap\.ts$/ }, () => ({
      contents: "export function define() {}",
    }));
    bundle.onResolve(
      { filter: /^\.\/(controller|requests|(fleet\/)?routes)(\/hooks)?\.ts$/ },
      ({ importer }) =>
        importer.endsWith("/feature.ts") ? { path: "hooks", namespace: "empty" } : undefined,
    );
    bundle.onLoad({ filter: /^/, namespace: "empty" }, () => ({ contents: "export const hooks = {};" }));
  },
};

/** The client as it is shipped, in a directory of its own, so that start-up and exit are the real ones. */
export async function buildClient(): Promise<{ file: string; remove(): Promise<void> }> {
  const directory = await mkdtemp(join(tmpdir(), "flotillactl-"));
  const remove = () => rm(directory, { recursive: true });
  await build({
    entryPoints: { flotillactl: source },
    outdir: directory,
    outExtension: { ".js": ".mjs" },
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    target: "node20",
    define: { FLOTILLA_VERSION: '"0.1.0"', __dirname: '"."' },
    external: ["fsevents", "chokidar", "cpu-features", "*.node"],
    plugins: [embedScripts, withoutBootstrap],
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);",
    },
    logLevel: "error",
  }).catch(async (error) => {
    await remove();
    throw error;
  });
  return { file: join(directory, "flotillactl.mjs"), remove };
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
