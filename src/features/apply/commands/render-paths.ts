import { existsSync } from "node:fs";
import { isAbsolute, join, relative } from "node:path";
import { findShippedDirectory } from "../../../template/find.ts";
import type { Tree } from "./tree.ts";

/**
 * The template or values file that flotilla.toml names: relative to that file, or else a shipped one. Releases up to 0.5.0 also
 * looked in the current directory. What they found there still counts, with a warning.
 * @throws FlotillaError `path-outside`
 */
export async function locate(tree: Tree, name: string, warn: (message: string) => void): Promise<string> {
  const own = isAbsolute(name) ? name : join(tree.directory, name);
  tree.expectInside(own);
  if (existsSync(own)) return own;
  if (!existsSync(name)) return name;
  try {
    tree.expectInside(name);
  } catch (error) {
    // A stray file in the current directory must not hide a shipped one.
    const shipped = await findShippedDirectory();
    const isShipped =
      shipped !== undefined && /^(hooks\/)?[^/]+$/.test(name) && existsSync(join(shipped, name));
    if (isShipped) return join(shipped, name);
    throw error;
  }
  warn(
    `${name} is relative to the current directory, not to this file; write ${relative(tree.directory, name)}`,
  );
  return name;
}
