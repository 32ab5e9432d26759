// An artifact is identified by its SHA-256. This file computes that for a file on this host, and compares it with the
// one that a unit states.

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import { FlotillaError } from "../../../util/error.ts";

/** By path, size and time, because all instances of a template name the same file. */
const checksums = new Map<string, Promise<string>>();

/** The SHA-256 of a file; undefined if it does not exist. @throws FlotillaError `file-unreadable` */
export async function checksumOf(path: string): Promise<string | undefined> {
  try {
    const found = await stat(path);
    if (!found.isFile()) {
      throw new FlotillaError("file-unreadable", `the artifact ${path} is not a regular file`, {
        hint: `to ship a directory, pack it: tar -C ${path} -czf ${path}.tar.gz .`,
      });
    }

    const key = `${found.size} ${found.mtimeMs} ${path}`;
    const checksum = checksums.get(key) ?? hashFile(path);
    checksums.set(key, checksum);
    return await checksum;
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    if (cause instanceof Error && "code" in cause && cause.code === "ENOENT") return undefined;
    throw new FlotillaError("file-unreadable", `cannot read ${path}`, { cause });
  }
}

async function hashFile(path: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path, { highWaterMark: 2 ** 20 })) hash.update(chunk);
  return hash.digest("hex");
}

/** @throws FlotillaError `artifact-checksum` */
export function expectChecksum(source: string, found: string | undefined, stated: string, at: string): void {
  if (found === stated) return;

  throw new FlotillaError(
    "artifact-checksum",
    `${source} has the checksum sha256:${found}, but Artifact= requires sha256:${stated}`,
    {
      at,
      hint: "nothing was changed; check where the file came from before you update the checksum",
    },
  );
}
