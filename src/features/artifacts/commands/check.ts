// An artifact may lack the program that its unit starts, or may not be a program at all. The client looks into the file
// before it uploads anything, so that the mistake stops no running service. This file reads the file or lists the
// archive; ../decisions/faults.ts judges what it finds.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream, existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join, posix } from "node:path";
import { pipeline } from "node:stream";
import { createGunzip, createZstdDecompress } from "node:zlib";
import type { EntryData, Parser } from "tar";
import type { Candidate } from "../../../cli/units/resolve.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { expectUsable, type Found, usedPathsOf } from "../decisions/faults.ts";
import { type Artifact, artifactOf } from "../options.ts";
import { describeUrl } from "./download.ts";

/** Enough to recognize a format, and to hold a #! line. */
const HEAD_BYTES = 512;
const BLOCK = 512;
const LINKS_MAX = 40;

type ListedFile = { readonly kind: "file"; readonly isExecutable: boolean; head: string };
type Entry = Exclude<Found, { kind: "missing" }> | { readonly kind: "link"; readonly target: string };

/** The entries of an archive by their normalized paths, with all their parent directories. */
export type Listing = ReadonlyMap<string, Entry>;

const normalize = (path: string): string => posix.join("/", path, ".").slice(1);

/**
 * Lists an uncompressed tar archive. Undefined: it uses a rare extension, such as sparse files, so only a machine can judge it.
 * Rejects if the archive is damaged.
 */
async function listTar(parser: Parser, stream: AsyncIterable<Buffer>): Promise<Listing | undefined> {
  const listing = new Map<string, Entry>([["", { kind: "directory" }]]);

  let file: ListedFile | undefined;
  let isComplete = false;
  let bytes = 0;

  // Reads beyond the end of the archive, because a decompressor finds damage only at the end of its input.
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (isComplete) continue;

    parser.push(chunk);
    for (let event = parser.next(); event; event = parser.next()) {
      if (event.type === "entry") {
        file = { kind: "file", isExecutable: ((event.entry.mode ?? 0) & 0o111) !== 0, head: "" };
        if (!addEntry(listing, event.entry, file)) return undefined;
      } else if (event.type === "body" && file) {
        file.head += Buffer.from(event.data.subarray(0, HEAD_BYTES - file.head.length)).toString("latin1");
      } else if (event.type === "end") {
        isComplete = true;
      }
    }
  }

  if (isComplete) return listing;

  // An archive may lack its end marker, but not a part of an entry.
  parser.end();
  parser.next();
  if (bytes % BLOCK !== 0) throw new Error("unexpected end of file");

  return listing;
}

/** Returns false for an unsupported type of entry, such as a device. `file` stands for the entry if that is a file. */
function addEntry(listing: Map<string, Entry>, entry: EntryData, file: ListedFile): boolean {
  const { type, linkpath: target = "" } = entry;
  const path = normalize(entry.path);

  if (type === "File") listing.set(path, file);
  else if (type === "Link") listing.set(path, listing.get(normalize(target)) ?? file);
  else if (type === "SymbolicLink") listing.set(path, { kind: "link", target });
  else if (type === "Directory") listing.set(path, { kind: "directory" });
  else return false;

  for (let parent = normalize(`${path}/..`); !listing.has(parent); parent = normalize(`${parent}/..`)) {
    listing.set(parent, { kind: "directory" });
  }

  return true;
}

/** Undefined: the path leads out of the archive, so only a machine knows what is there. */
function findIn(listing: Listing, path: string): Found | undefined {
  const found = follow(listing, path);
  if (found?.kind !== "missing") return found;

  const [top, ...others] = [...listing.keys()].filter((name) => /^[^./][^/]*$/.test(name));
  const isBelow = others.length === 0 && follow(listing, `${top}/${path}`)?.kind !== "missing";
  return { kind: "missing", below: isBelow ? top : undefined };
}

function follow(listing: Listing, path: string): Found | undefined {
  const rest = path.split("/");
  let [here, links] = ["", 0];
  for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
    if (name === ".." && here === "") return undefined;

    const next = normalize(`${here}/${name}`);
    const entry = listing.get(next);
    if (!entry) return { kind: "missing", below: undefined };

    if (entry.kind !== "link") here = next;
    else if (entry.target.startsWith("/") || ++links > LINKS_MAX) return undefined;
    else rest.unshift(...entry.target.split("/"));
  }

  const entry = listing.get(here);
  return entry?.kind === "link" ? undefined : entry;
}

/** By the first bytes of a file: a decompressor of Node.js, or the name of a program. */
const decompressors = {
  "\x1f\x8b": createGunzip,
  "\x28\xb5\x2f\xfd": createZstdDecompress,
  "\xfd7zXZ": "xz",
  BZh: "bzip2",
};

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
  for (const unit of units.slice(0, 1)) {
    expectUsable(unit, artifact, { path: "", role: "argument", needsInterpreter: false }, file);
  }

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

  for (const unit of units) {
    for (const used of usedPathsOf(unit)) {
      const found = findIn(listing, used.path);
      if (found) expectUsable(unit, artifact, used, found);
    }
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
  // The parser is loaded before a stream is opened. Output or an error that comes before the first read would be lost.
  const tar = await import("tar");
  const parser = new tar.Parser({ strict: true });

  const decompressor = Object.entries(decompressors).find(([start]) => head.startsWith(start))?.[1];
  if (typeof decompressor === "string") return listWith(parser, decompressor, path);

  const file = createReadStream(path, { highWaterMark: 2 ** 20 });

  // listTar receives the errors of both streams.
  const stream = decompressor ? pipeline(file, decompressor({ chunkSize: 2 ** 20 }), () => {}) : file;
  return listTar(parser, stream).finally(() => stream.destroy());
}

/** Undefined if this host cannot run the decompressor. The machines then check the archive. */
async function listWith(parser: Parser, program: string, path: string): Promise<Listing | undefined> {
  const child = spawn(program, ["-dcf", "--", path], { stdio: ["ignore", "pipe", "ignore"] });
  if (child.pid === undefined) return once(child, "error").then(() => undefined);

  const exit = once(child, "exit");
  try {
    const listing = await listTar(parser, child.stdout);
    if (listing && (await exit)[0] !== 0) throw new Error(`${program} cannot decompress it`);
    return listing;
  } finally {
    child.kill();
    child.stdout.destroy();
  }
}
