// A cluster may still have units that an earlier release rendered. To recognize them, the program carries the templates
// and scripts of those releases in archives, which this file reads.

import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { findShippedDirectory } from "../template/find.ts";

/** The templates, hooks, backup scripts and example units of an earlier release, by path: `templates/redis.service.njk`. */
export type ReleasedFiles = Readonly<Record<string, string>>;

let archives: Promise<[file: string, ReleasedFiles][]> | undefined;
const readOnce = (): NonNullable<typeof archives> => (archives ??= readArchives());

/** Reads the archives that archive-templates.mjs wrote. */
export const readReleases = async (): Promise<ReleasedFiles[]> =>
  (await readOnce()).map(([, files]) => files);

export const readRelease = async (commit: string): Promise<ReleasedFiles | undefined> =>
  new Map(await readOnce()).get(`${commit}.json.gz`);

async function readArchives(): Promise<[string, ReleasedFiles][]> {
  const shipped = await findShippedDirectory();
  if (shipped === undefined) return [];

  const directory = join(shipped, "released");

  const read = async (name: string): Promise<[string, ReleasedFiles]> => [
    name,
    JSON.parse(gunzipSync(await readFile(join(directory, name))).toString()),
  ];

  return Promise.all(
    (await readdir(directory))
      .filter((name) => name.endsWith(".json.gz"))
      .sort()
      .map(read),
  );
}
