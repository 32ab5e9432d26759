// The disks of macOS usually ignore case, so different paths may name the same file.

import { lstatSync } from "node:fs";
import { join } from "node:path";
import { FlotillaError } from "./error.ts";

/** The same text for all names of a file. Undefined if it does not exist, or cannot be reached. */
export function identityOf(path: string): string | undefined {
  try {
    const { dev, ino } = lstatSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return undefined;
  }
}

/** Checks that none of these files has overwritten another. @throws FlotillaError `file-names-collide` */
export function expectDistinctFiles(directory: string, names: readonly string[]): void {
  const seen = new Map<string, string>();
  for (const name of new Set(names)) {
    const key = `${identityOf(join(directory, name)) ?? name} ${name.toLowerCase()}`;
    if (seen.has(key)) {
      throw new FlotillaError(
        "file-names-collide",
        `${name} has overwritten ${seen.get(key)}, because the disk ignores case`,
        {
          at: directory,
          hint: "rename one of them, or use a case-sensitive volume",
        },
      );
    }

    seen.set(key, name);
  }
}
