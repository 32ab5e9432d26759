// A member needs Node, which its machine may lack. This file gets a Node program for it on the operator's host: the one
// that runs bootstrap, or a download with a known checksum. choice.ts decides which.

import { mkdirSync, renameSync, rmSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { homedir, machine, type } from "node:os";
import { join } from "node:path";
import { list } from "tar";
import { checksumOf } from "../../features/artifacts/commands/checksum.ts";
import { download } from "../../features/artifacts/commands/download.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Run } from "../run.ts";
import { type NodeSource, pinnedNodes } from "./choice.ts";

/** A firewall may drop the connection silently. */
const SILENCE_MS = 20_000;

export const installNodeHint = "install Node 26 or later system-wide on the machine";

/** The Node that runs bootstrap comes first, because it needs no network. It is left out if it has shared libraries of its own. */
export function availableNodes(): readonly NodeSource[] {
  const isShared = Object.entries(process.config.variables).some(
    ([name, value]) => name.startsWith("node_shared") && String(value) === "true",
  );
  const local = { version: process.version, platform: `${type()} ${machine()}` };

  return isShared ? pinnedNodes : [local, ...pinnedNodes];
}

/** The path of the program, or of its verified package in the user's cache. @throws FlotillaError `node-unavailable` */
export async function fetchNode(
  { signal, progress }: Pick<Run, "signal" | "progress">,
  { version, platform, archive }: NodeSource,
): Promise<string> {
  if (!archive) return process.execPath;

  const { env } = process;
  const { name, sha256 } = archive;
  const file = `${name}-${version.slice(1)}.tgz`;
  const cache = join(env["XDG_CACHE_HOME"] || join(homedir(), ".cache"), "flotilla");
  const registry = env["npm_config_registry"] || env["NPM_CONFIG_REGISTRY"] || "https://registry.npmjs.org";
  const [path, partial] = [join(cache, file), join(cache, `${file}.${process.pid}`)];

  try {
    if ((await checksumOf(path)) === sha256) return path;

    progress(`downloading Node ${version} for ${platform}`);
    mkdirSync(cache, { recursive: true });

    try {
      await download(`${registry.replace(/\/$/, "")}/${name}/-/${file}`, partial, signal, SILENCE_MS);
      const found = await checksumOf(partial);
      if (found !== sha256) throw new Error(`${file} has the checksum ${found} instead of ${sha256}`);

      renameSync(partial, path);
    } finally {
      rmSync(partial, { force: true });
    }

    return path;
  } catch (cause) {
    signal.throwIfAborted();
    throw new FlotillaError("node-unavailable", `cannot get Node ${version} for ${platform}`, {
      cause,
      hint: `${installNodeHint}, or run \`npm pack ${name}@${version.slice(1)}\` on any host and put the file into ${cache}`,
    });
  }
}

/** Reads the program from the file that `fetchNode` has returned. */
export async function readNode({ archive }: NodeSource, file: string): Promise<Buffer> {
  if (!archive) return readFile(file);

  const chunks: Uint8Array[] = [];
  await list({ file, strict: true, onEntry: async (entry) => void chunks.push(await entry.bytes()) }, [
    "package/bin/node",
  ]);

  return Buffer.concat(chunks);
}
