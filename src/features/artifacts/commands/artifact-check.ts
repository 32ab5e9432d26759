import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream, existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import type { Candidate } from "../../../cli/units/resolve.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type Artifact, artifactOf } from "../options/artifact.ts";
import { expectUsable, type Found, usedPathsOf } from "../options/artifact-faults.ts";
import { describeUrl } from "./download.ts";
import { findIn, HEAD_BYTES, type Listing, listTar } from "./tar-listing.ts";

/** By the first bytes of a file. Node.js has only gzip built in. */
const decompressors = { "\xfd7zXZ": "xz", "\x28\xb5\x2f\xfd": "zstd", BZh: "bzip2" };

/** Applies expectRunnable to the new and changed units whose artifacts are files of this host. */
export async function checkLocalArtifacts(candidates: readonly Candidate[]): Promise<void> {
  const files = new Map<string, { readonly artifact: Artifact; readonly units: Unit[] }>();
  for (const { known, local } of candidates) {
    const artifact = artifactOf(local?.unit);
    if (!local || !artifact || artifact.isUrl || known?.hash === local.unit.hash) continue;
    const path = join(dirname(local.source), artifact.source);
    // Without the file, the unit refers to an artifact that the cluster has.
    if (!files.has(path) && existsSync(path)) files.set(path, { artifact, units: [] });
    files.get(path)?.units.push(local.unit);
  }
  for (const [path, { artifact, units }] of files) await expectRunnable(units, artifact, path);
}

/**
 * Refuses units that cannot start with the artifact in the file at `path`, as far as this host can tell.
 * @throws FlotillaError `artifact-cannot-run`, `artifact-invalid`
 */
export async function expectRunnable(
  units: readonly Unit[],
  artifact: Artifact,
  path: string,
): Promise<void> {
  const head = (await readHead(path)).toString("latin1");
  const file: Found = { kind: "file", isExecutable: true, head };
  // This finds a Git LFS pointer in the place of an archive.
  for (const unit of units.slice(0, 1))
    expectUsable(unit, artifact, { path: "", role: "argument", needsInterpreter: false }, file);
  const listing: Listing | undefined = !artifact.isArchive
    ? new Map([["", file]])
    : await list(path, head).catch((cause) => {
        throw new FlotillaError(
          "artifact-invalid",
          `${artifact.isUrl ? describeUrl(artifact.source) : path} is not a complete tar archive`,
          {
            cause,
            hint: "nothing was changed; pack or download it again",
          },
        );
      });
  if (!listing) return;
  for (const unit of units)
    for (const used of usedPathsOf(unit)) {
      const found = findIn(listing, used.path);
      if (found) expectUsable(unit, artifact, used, found);
    }
}

async function readHead(path: string): Promise<Buffer> {
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(HEAD_BYTES));
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

async function list(path: string, head: string): Promise<Listing | undefined> {
  const program = Object.entries(decompressors).find(([start]) => head.startsWith(start))?.[1];
  if (program) return listWith(program, path);
  const file = createReadStream(path, { highWaterMark: 2 ** 20 });
  // listTar receives the errors of both streams.
  const stream = head.startsWith("\x1f\x8b")
    ? pipeline(file, createGunzip({ chunkSize: 2 ** 20 }), () => {})
    : file;
  return listTar(stream).finally(() => stream.destroy());
}

/** Undefined if this host cannot run the decompressor. The machines then check the archive. */
async function listWith(program: string, path: string): Promise<Listing | undefined> {
  const child = spawn(program, ["-dcf", "--", path], { stdio: ["ignore", "pipe", "ignore"] });
  if (child.pid === undefined) return once(child, "error").then(() => undefined);
  const exit = once(child, "exit");
  try {
    const listing = await listTar(child.stdout);
    if (listing && (await exit)[0] !== 0) throw new Error(`${program} cannot decompress it`);
    return listing;
  } finally {
    child.kill();
    child.stdout.destroy();
  }
}
