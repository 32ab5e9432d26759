import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { findShippedDirectory } from "../template/find.ts";

/** The templates, hooks, backup scripts and example units of an earlier release, by path: `templates/redis.service.njk`. */
export type ReleasedFiles = Readonly<Record<string, string>>;

let releases: Promise<ReleasedFiles[]> | undefined;

/** Reads the archives that archive-templates.mjs wrote. */
export const readReleases = (): Promise<ReleasedFiles[]> => (releases ??= readArchives());

async function readArchives(): Promise<ReleasedFiles[]> {
  const shipped = await findShippedDirectory();
  if (shipped === undefined) return [];
  const directory = join(shipped, "released");
  const read = async (name: string): Promise<ReleasedFiles> =>
    JSON.parse(gunzipSync(await readFile(join(directory, name))).toString());
  return Promise.all(
    (await readdir(directory))
      .filter((name) => name.endsWith(".json.gz"))
      .sort()
      .map(read),
  );
}
