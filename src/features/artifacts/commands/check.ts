import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream, existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname, join, posix } from "node:path";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import type { Candidate } from "../../../cli/units/resolve.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { expectUsable, type Found, usedPathsOf } from "../decisions.ts";
import { type Artifact, artifactOf } from "../options.ts";
import { describeUrl } from "./download.ts";

/** Enough to recognize a format, and to hold a #! line. */
export const HEAD_BYTES = 512;
const BLOCK = 512;
const LINKS_MAX = 40;

type Entry = Exclude<Found, { kind: "missing" }> | { readonly kind: "link"; readonly target: string };

/** The entries of an archive by their normalized paths, with all their parent directories. */
export type Listing = ReadonlyMap<string, Entry>;

const normalize = (path: string): string => posix.join("/", path, ".").slice(1);

/**
 * Lists an uncompressed tar archive. Undefined: it uses a rare extension, such as sparse files, so only a machine can judge it.
 * Rejects if the archive is damaged.
 */
export async function listTar(stream: AsyncIterable<Buffer>): Promise<Listing | undefined> {
  const take = readerOf(stream);
  const listing = new Map<string, Entry>([["", { kind: "directory" }]]);
  /** Long names, from the entries that precede the one which they describe. */
  let extended: Record<string, string | undefined> = {};
  for (;;) {
    const header = await take(BLOCK, BLOCK, listing.size > 1);
    if (header.every((byte) => byte === 0)) break;
    const field = (start: number, length: number): string => textOf(header.subarray(start, start + length));
    const octal = (start: number, length: number): number => Number.parseInt(field(start, length), 8);
    const sum = header.reduce((all, byte, at) => all + (at >= 148 && at < 156 ? 32 : byte), 0);
    if (sum !== octal(148, 8)) throw new Error("it has an invalid header");
    const [type, size] = [field(156, 1) || "0", octal(124, 12)];
    if (!"0125LKxg".includes(type) || Number.isNaN(size) || extended["size"] || extended["GNU.sparse.name"])
      return undefined;
    const data = await take(size, type === "0" ? HEAD_BYTES : 2 ** 20);
    await take(-size & (BLOCK - 1), 0);
    if (type === "L") extended["path"] = textOf(data);
    if (type === "K") extended["linkpath"] = textOf(data);
    if (type === "x")
      for (const [, key = "", value] of data.toString().matchAll(/^\d+ ([^=\n]+)=(.*)$/gm))
        extended[key] = value;
    if (!/\d/.test(type)) continue;
    const prefix = field(257, 6) === "ustar" ? field(345, 155) : "";
    const path = normalize(extended["path"] ?? `${prefix}/${field(0, 100)}`);
    const target = extended["linkpath"] ?? field(157, 100);
    extended = {};
    const file = {
      kind: "file",
      isExecutable: (octal(100, 8) & 0o111) !== 0,
      head: data.toString("latin1"),
    } as const;
    const others: Record<string, Entry | undefined> = {
      1: listing.get(normalize(target)),
      2: { kind: "link", target },
      5: { kind: "directory" },
    };
    listing.set(path, others[type] ?? file);
    for (let parent = normalize(`${path}/..`); !listing.has(parent); parent = normalize(`${parent}/..`))
      listing.set(parent, { kind: "directory" });
  }
  // A decompressor finds damage only at the end of its input.
  await take(Number.POSITIVE_INFINITY, 0, true);
  return listing;
}

const textOf = (bytes: Buffer): string => bytes.toString().split("\0", 1)[0] ?? "";

/** Returns a function that consumes `length` bytes, and returns the first `keep` of them. With `mayEnd` there may be fewer. */
function readerOf(stream: AsyncIterable<Buffer>) {
  const chunks = stream[Symbol.asyncIterator]();
  let chunk: Buffer = Buffer.alloc(0);
  return async (length: number, keep: number, mayEnd = false): Promise<Buffer> => {
    const kept: Buffer[] = [];
    for (let done = 0; done < length; ) {
      if (chunk.length === 0) {
        const next = await chunks.next();
        if (next.done && mayEnd) break;
        if (next.done) throw new Error("unexpected end of file");
        chunk = next.value;
      }
      const piece = chunk.subarray(0, length - done);
      if (done < keep) kept.push(piece.subarray(0, keep - done));
      chunk = chunk.subarray(piece.length);
      done += piece.length;
    }
    return Buffer.concat(kept);
  };
}

/** Undefined: the path leads out of the archive, so only a machine knows what is there. */
export function findIn(listing: Listing, path: string): Found | undefined {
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
