import { existsSync, realpathSync } from "node:fs";
import { relative, sep } from "node:path";
import { FlotillaError } from "../../../util/error.ts";

/**
 * Returns a check that a path, with its links resolved, is below one of the roots. Otherwise the author of a directory could have
 * `apply` upload or print any file of this host. `.git` counts as outside, because CI systems keep credentials there.
 * The check throws "path-outside". It accepts a missing file, which the reader reports.
 */
export function createBoundary(roots: readonly string[]): (path: string) => void {
  // A link to /dev/null masks a drop-in.
  const allowed = [...roots, "/dev/null"]
    .filter((root) => existsSync(root))
    .map((root) => realpathSync.native(root));
  return (path) => {
    if (!existsSync(path)) return;
    const real = realpathSync.native(path);
    const contains = (root: string): boolean =>
      !relative(root, real)
        .split(sep)
        .some((part) => part === ".." || part === ".git");
    if (allowed.some(contains)) return;
    throw new FlotillaError("path-outside", `${path} resolves to ${real}, which is outside the directory`, {
      hint: `nothing was changed; copy it into the directory, or add --allow-path ${real}`,
    });
  };
}
