// An image that was built or pulled on this host can be delivered to the machines without a registry. This file finds
// it in Podman or Docker, and exports its configuration and layers. image.ts decides when to use it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream, createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { open, readFile } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { onExit } from "../../../cli/exit.ts";
import { logProgress, showProgress } from "../../../cli/output/terminal.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { checksumOf } from "../../artifacts/commands/checksum.ts";
import { type Image, volumesIn } from "../options.ts";

/** An image of this host's container engine. */
export interface LocalImage extends Image {
  /** The path of its configuration or of an uncompressed layer. It exists until the command ends. */
  pathOf(hash: string): Promise<string>;
}

export interface ImageSearch {
  readonly found?: LocalImage;
  readonly lack: string;
  /** Why the image that was found may not be the intended one. */
  readonly warning?: string | undefined;
}

/** An engine's description of an image, or its reason for giving none. */
type Inspection =
  | { readonly shownId: string; readonly layers: readonly string[]; readonly config: string | undefined }
  | { readonly problem: string; readonly isInstalled: boolean };

/** A Docker that hangs must not block an image of Podman. */
const COMPARISON_MS = 3_000;

/** The manifest.json of `podman save` and `docker save`. */
type Manifest = readonly [{ readonly Config: string; readonly Layers: readonly string[] }];

/**
 * Finds an image in Podman, or else in Docker. Without one, `lack` has the answer of each engine.
 * `knownId` is the image that the cluster has.
 * @throws FlotillaError `image-ambiguous`, `image-unreadable`
 */
export async function findLocalImage(
  reference: string,
  knownId: string | undefined,
  signal: AbortSignal,
): Promise<ImageSearch> {
  logProgress();
  const podman = await inspect("podman", reference, signal);
  const engine = "problem" in podman ? "docker" : "podman";

  const docker = await inspect(
    "docker",
    reference,
    engine === "docker" ? signal : AbortSignal.timeout(COMPARISON_MS),
  );

  if (signal.aborted) throw new FlotillaError("interrupted", "interrupted");

  const chosen = engine === "podman" ? podman : docker;
  if ("problem" in chosen) {
    return {
      lack: [podman, docker].flatMap((answer) => ("problem" in answer ? answer.problem : [])).join("; "),
    };
  }

  const { shownId, layers, config } = chosen;
  if ("layers" in docker && docker.layers.join() !== layers.join()) {
    throw new FlotillaError("image-ambiguous", `Podman and Docker have different images named ${reference}`, {
      hint: `nothing was changed; remove the outdated one with podman rmi ${reference} or docker rmi ${reference}`,
    });
  }

  const unreadable = (cause: unknown): never => {
    if (signal.aborted) throw new FlotillaError("interrupted", "interrupted");

    throw new FlotillaError("image-unreadable", `cannot read ${reference} from ${engine}`, {
      cause,
      hint: "nothing was changed; if the disk is full, set TMPDIR to a directory with room for the image",
    });
  };

  let saved: Promise<readonly string[]> | undefined;
  const paths = () => (saved ??= save(engine, reference, `sha256:${shownId}`, signal));

  // With its containerd image store, Docker shows the digest of a manifest as the ID.
  const isId = engine === "podman" || shownId === knownId;
  const id = isId ? shownId : ((await checksumOf((await paths().catch(unreadable))[0] ?? "")) ?? "");

  const pathOf = async (hash: string): Promise<string> =>
    uncompressed((await paths())[[id, ...layers].indexOf(hash)] ?? "", signal);

  const volumes = volumesIn(config ? JSON.parse(config)?.Volumes : undefined);
  return {
    found: { id, layers, ...volumes, pathOf: (hash) => pathOf(hash).catch(unreadable) },
    lack: "",
    warning:
      "problem" in podman && podman.isInstalled && id !== knownId
        ? `${reference} comes from Docker, not from Podman (${podman.problem})`
        : undefined,
  };
}

async function inspect(engine: string, reference: string, signal: AbortSignal): Promise<Inspection> {
  showProgress(`looking for ${reference} in ${engine}`);

  // Docker refuses a template that names a key which the configuration lacks.
  const format = "{{.Id}} {{range .RootFS.Layers}}{{.}} {{end}}\n{{json .Config}}";
  try {
    const output = await run([engine, "image", "inspect", "--format", format, reference], signal, (stdout) =>
      stdout.toArray(),
    );

    const [hashes = "", config] = Buffer.concat(output).toString().split("\n");
    const [shownId, ...layers] = hashes.match(/[\da-f]{64}/g) ?? [];
    return shownId
      ? { shownId, layers, config }
      : { problem: `${engine} shows no image ID`, isInstalled: true };
  } catch (error) {
    const isInstalled = (error as NodeJS.ErrnoException).code !== "ENOENT";
    return {
      problem: isInstalled ? `${engine}: ${describeError(error)}` : `${engine} is not installed`,
      isInstalled,
    };
  }
}

/** Unpacks an image, and returns the paths of its configuration and its layers. The ID is used, because the tag may move meanwhile. */
async function save(engine: string, reference: string, id: string, signal: AbortSignal): Promise<string[]> {
  showProgress(`reading ${reference} from ${engine}`);
  const { extract } = await import("tar");

  // /tmp is often in memory.
  const directory = mkdtempSync(join(process.env["TMPDIR"] ?? "/var/tmp", "flotilla-image-"));
  onExit(() => rmSync(directory, { recursive: true, force: true }));

  await run([engine, "save", id], signal, async (stdout) => {
    // The reader stops at the end of the archive, and the engine would fail if it could not write the padding.
    const input = stdout.iterator({ destroyOnReturn: false });
    await extract({ input, cwd: directory, strict: true, preserveOwner: false });
    stdout.resume();
  });

  const [{ Config, Layers }]: Manifest = JSON.parse(String(await readFile(join(directory, "manifest.json"))));
  return [Config, ...Layers].map((path) => join(directory, path));
}

/** Docker's containerd image store keeps layers as the registry has them. */
async function uncompressed(path: string, signal: AbortSignal): Promise<string> {
  const file = await open(path);
  const { buffer } = await file.read(Buffer.alloc(4)).finally(() => file.close());
  const [magic, plain] = [buffer.toString("hex"), `${path}.plain`];
  const createDecompressor =
    magic === "28b52ffd" ? createZstdDecompress : magic.startsWith("1f8b") && createGunzip;
  if (!createDecompressor) return path;

  await pipeline(createReadStream(path), createDecompressor(), createWriteStream(plain), { signal });
  return plain;
}

/** Rejects with the program's last message if it fails. */
async function run<Result>(
  [program = "", ...args]: readonly string[],
  signal: AbortSignal,
  read: (stdout: Readable) => Promise<Result>,
): Promise<Result> {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"], signal });
  const messages = child.stderr.toArray();
  const reading = read(child.stdout);

  // A program whose output is no longer read would never end.
  reading.catch(() => child.stdout.destroy());
  const [status] = await once(child, "close");
  const message = (await messages).join("").trim().split("\n").at(-1);
  if (status !== 0 && message) throw new Error(message);

  const result = await reading;
  if (status !== 0) throw new Error(`${basename(program)} failed with exit status ${status}`);
  return result;
}
